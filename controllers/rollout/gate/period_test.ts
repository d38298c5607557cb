// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { probeOverlapMsOf } from "./period.ts";

Deno.test("probes overlap only the end of a period, and only once the change has taken effect", () => {
  const periods = [1_000, 10_000, 12_000, 25_000];
  deepStrictEqual(periods.map((ms) => probeOverlapMsOf(ms, "any")), [0, 0, 2_000, 5_000]);
  deepStrictEqual(periods.map((ms) => probeOverlapMsOf(ms, "kubelet")), [0, 5_000, 5_000, 5_000]);
});
