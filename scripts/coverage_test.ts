// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { renderCoverage, sumByPackage } from "./coverage.ts";

Deno.test("coverage is summed by package, for the product's own code only", () => {
  const lcov = Object.entries({
    "/r/ui/a.ts": [1, 4],
    "/r/rpc/a.ts": [3, 4],
    "/r/rpc/b/c.ts": [0, 2],
    "/r/rpc/a_test.ts": [9, 9],
    "/r/rpc/testing_peer.ts": [9, 9],
    "/r/proto/gen/a_pb.ts": [9, 9],
    "/elsewhere/a.ts": [9, 9],
  }).map(([file, [hit, found]]) => `SF:${file}\nLH:${hit}\nLF:${found}\nend_of_record\n`).join("");
  strictEqual(
    renderCoverage(sumByPackage(lcov, "/r")).replace(/ +/g, " "),
    "rpc/ 50.0 % of 6 lines\nui/ 25.0 % of 4 lines\ntotal 40.0 % of 10 lines",
  );
});
