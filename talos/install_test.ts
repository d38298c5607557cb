// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { isDataPartition } from "./install.ts";

Deno.test("every partition that no installer formats protects its disk from a wipe", () => {
  const data = ["STATE", "EPHEMERAL", "u-database", "r-ceph", ""];
  deepStrictEqual(["EFI", "BIOS", "BOOT", "META", ...data].filter(isDataPartition), data);
});
