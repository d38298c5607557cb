// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { batchesOf } from "./batches.ts";

Deno.test("a percentage of the hosts is rounded up, so that no batch is empty", () => {
  const sizes = ["1%", "25%", "100%", "3"].map((batch) => batchesOf({ batch }, 10)?.size);
  deepStrictEqual(sizes, [1, 3, 10, 3]);
  strictEqual(batchesOf({}, 10), undefined);
  strictEqual(batchesOf({ batch: "10%" }, 0), undefined);
});

Deno.test("a run in batches tolerates no failure, unless the request sets a limit", () => {
  strictEqual(batchesOf({ batch: "2" }, 10)?.maxFailures, 0);
  strictEqual(batchesOf({ batch: "2", max_failures: "30%" }, 10)?.maxFailures, 2);
});
