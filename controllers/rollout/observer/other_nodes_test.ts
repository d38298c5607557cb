// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert";
import { areOthersReady } from "./other_nodes.ts";

Deno.test("the other Nodes count as ready if at least half of them are", () => {
  const nodes = (...ready: boolean[]) => ready.map((ready, at) => ({ nodename: `n${at}`, ready }));
  strictEqual(areOthersReady("n0", undefined), false);
  strictEqual(areOthersReady("n0", nodes(false)), true);
  strictEqual(areOthersReady("n0", nodes(false, false, true)), true);
  strictEqual(areOthersReady("n0", nodes(true, false, false, true)), false);
  strictEqual(areOthersReady("absent", nodes(false, true)), true);
  strictEqual(areOthersReady(undefined, nodes(false, false, true)), false);
});
