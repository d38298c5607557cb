// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { readOnlyMappings } from "./free_memory.ts";

Deno.test("readOnlyMappings() finds code and constants of files, and nothing that is written", () => {
  const maps = [
    "1000-3000 r--p 00000000 fe:00 42                         /opt/my programs/batuta",
    "3000-a000 r-xp 00002000 fe:00 42                         /opt/my programs/batuta",
    "a000-b000 rw-p 00009000 fe:00 42                         /opt/my programs/batuta",
    "b000-c000 r-xp 00000000 00:00 0 ",
    "c000-d000 r-xp 00000000 00:00 0                          [vdso]",
    "7f00000c000-7f00000d000 r--s 00000000 fe:00 43           /var/cache/code",
  ].join("\n");
  deepStrictEqual(readOnlyMappings(maps), [
    { start: 0x1000n, bytes: 0x2000n },
    { start: 0x3000n, bytes: 0x7000n },
    { start: 0x7f00000c000n, bytes: 0x1000n },
  ]);
});
