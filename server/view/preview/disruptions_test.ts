// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { refOf } from "../../../lib/cosi/resource.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { Effect } from "./context.ts";
import { countAtOnce } from "./disruptions.ts";

/** One control plane, and five worker sets of one machine each. */
function effectsOf(purpose: Purpose, limit: number): Effect[] {
  return [true, false, false, false, false, false].map((isControlPlane, index) => ({
    ref: refOf(Cluster, "c"),
    text: "",
    machines: [String(index)],
    disruption: { purpose, limit, atOnce: limit, isControlPlane },
  }));
}

Deno.test("countAtOnce() adds up the machine sets, up to the budget", () => {
  strictEqual(countAtOnce(effectsOf(Purpose.UPGRADE, Infinity)), 5);
  strictEqual(countAtOnce(effectsOf(Purpose.CONFIG, Infinity)), 6);
  strictEqual(countAtOnce(effectsOf(Purpose.CONFIG, 2)), 2);
  strictEqual(countAtOnce(effectsOf(Purpose.UPGRADE, 1)), 1);
});
