// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { virtualClock } from "../../../lib/base/testing_clock.ts";
import { createState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { peekResource, putResource, removeResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineVarUsage } from "../../../resources/machine/machine_problems.ts";
import { recordVarUsage } from "./var_usage.ts";

Deno.test("the warning about /var begins at 80%, outlasts a gap, and ends at 77%", async () => {
  const state = createState({ store: openMemoryStore(), clock: virtualClock() }, []);
  await putResource(state, ClusterMachine, { id: "m", labels: { [LABEL_CLUSTER]: "c" }, spec: {} });
  const record = async (percent: number | undefined) => {
    await recordVarUsage(state, new Map(percent === undefined ? [] : [["m", percent]]));
    return peekResource(state, MachineVarUsage, "m")?.spec.usedPercent;
  };
  const recorded = [];
  for (const percent of [79, 80, undefined, 78, 77, 90]) recorded.push(await record(percent));
  await removeResource(state, ClusterMachine, "m");
  recorded.push(await record(undefined));
  deepStrictEqual(recorded, [undefined, 80, 80, 78, undefined, 90, undefined]);
});
