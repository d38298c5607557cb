// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { formatDiskSize } from "./disks.ts";

Deno.test("formatDiskSize() uses decimal units", () => {
  strictEqual(formatDiskSize(50n << 30n), "54 GB");
  strictEqual(formatDiskSize(960_197_124_096n), "960 GB");
});
