// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { LABEL_CORES, LABEL_MEM, LABEL_STORAGE } from "../../../resources/labels.ts";
import { formatDiskSize } from "../../../resources/machine/disks.ts";
import { hardwareOf, storageOf } from "./hardware.ts";
import { rowOf } from "./testing.ts";

Deno.test("a form gives a disk the size that its preview does, and memory stays in GiB", () => {
  const labels = { [LABEL_CORES]: "4", [LABEL_MEM]: "8GiB", [LABEL_STORAGE]: "50GiB" };
  const row = rowOf("a", { labels });
  strictEqual(storageOf(row), formatDiskSize(50n << 30n));
  strictEqual(hardwareOf(row, "cores", "mem", "storage"), "4 cores · 8 GiB · 54 GB");
  strictEqual(storageOf(rowOf("b")), "");
});
