// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, strictEqual } from "node:assert/strict";
import { fakeResource } from "../../cosi/testing.ts";
import { MachineSetSpec_UpdateStrategy as Strategy } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { leaveLimit, mayLeave } from "./delete_strategy.ts";

Deno.test("leaveLimit() follows the strategy, and ends with the set", () => {
  const rolling = {
    deleteStrategy: Strategy.Rolling,
    deleteStrategyConfig: { rolling: { maxParallelism: 3 } },
  };
  strictEqual(leaveLimit(fakeResource(MachineSet, "s", {})), undefined);
  strictEqual(leaveLimit(fakeResource(MachineSet, "s", { deleteStrategy: Strategy.Rolling })), 1);
  strictEqual(leaveLimit(fakeResource(MachineSet, "s", rolling)), 3);
  const { deleteStrategyConfig } = rolling;
  strictEqual(leaveLimit(fakeResource(MachineSet, "s", { deleteStrategyConfig })), 3);
  const leaving = fakeResource(MachineSet, "s", rolling, { phase: "tearingDown" });
  strictEqual(leaveLimit(leaving), undefined);
});

Deno.test("mayLeave() lets as many machines go as the strategy says, by ID", () => {
  const phaseOf = (isLeaving: boolean) =>
    ({ phase: isLeaving ? "tearingDown" : "running" }) as const;
  const ids = ["m2", "m3", "m4", "m5"];
  const nodes = ids.map((id) => fakeResource(MachineSetNode, id, {}, phaseOf(true)));
  const allowed = (leaving: readonly string[], gone: readonly string[] = []): string[] => {
    const machines = ids.filter((id) => !gone.includes(id))
      .map((id) => fakeResource(ClusterMachine, id, {}, phaseOf(leaving.includes(id))));
    return ids.filter((id) => !gone.includes(id) && mayLeave(id, 2, nodes, machines));
  };
  deepStrictEqual(allowed([]), ["m2", "m3"]);
  deepStrictEqual(allowed(["m3"]), ["m2", "m3"]);
  deepStrictEqual(allowed(["m2", "m3"]), ["m2", "m3"]);
  deepStrictEqual(allowed(["m3"], ["m2"]), ["m3", "m4"]);
});
