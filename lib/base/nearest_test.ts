// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { findNearest } from "./nearest.ts";

Deno.test("findNearest() finds the intended name, and nothing if no name is close", () => {
  const known = ["installDisk", "installImage", "debug"];
  strictEqual(findNearest("instalDisk", known), "installDisk");
  strictEqual(findNearest("INSTALLDISK", known), "installDisk");
  strictEqual(findNearest("dbeug", known), "debug");
  strictEqual(findNearest("hostname", known), undefined);
});
