// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { Histogram, Registry } from "prom-client";
import { createHistogram } from "./histogram.ts";

Deno.test("createHistogram() is shown as a histogram of the library is", async () => {
  const [ours, theirs] = [new Registry(), new Registry()];
  const options = { name: "h", help: "Help", labelNames: ["a", "b"] as const, buckets: [0, 1, 10] };
  const observe = createHistogram(ours, options);
  const peer = new Histogram({ ...options, registers: [theirs] });
  for (const [a, b] of [["x", "y"], ["x", 'z"'], ["w", "y"]] as const) {
    for (const value of [0, 0.5, 1, 10, 11, b.length]) {
      observe(value, a, b);
      peer.observe({ a, b }, value);
    }
  }
  strictEqual(await ours.metrics(), await theirs.metrics());
});
