// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { Sweep, SWEEP_RUNS } from "./sweep.ts";

Deno.test("a long series misses the required events that none of its runs has drawn", () => {
  const sweep = new Sweep();
  const required = ["reboot", "wipe", "drain"];
  sweep.add({ required, counts: new Map([["wipe", 1]]) });
  deepStrictEqual(sweep.missing, []);
  for (let run = 1; run < SWEEP_RUNS; run++) {
    sweep.add({ required, counts: new Map([["reboot", 2]]) });
  }
  deepStrictEqual(sweep.missing, ["drain"]);
});
