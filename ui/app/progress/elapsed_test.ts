// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { formatElapsed } from "./elapsed.ts";

Deno.test("elapsed time has two units, and is never negative", () => {
  deepStrictEqual(
    [-5, 59, 61, 3_725, 90_000].map((seconds) => formatElapsed(0, seconds * 1000)),
    ["0 s", "59 s", "1 min 1 s", "1 h 2 min", "1 d 1 h"],
  );
});
