// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listResources } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { createOverlay } from "../../api/overlay.ts";
import { derive } from "./context.ts";
import { predictDurations } from "./duration.ts";
import { predictRollout, type RolloutAction } from "./rollout.ts";
import { limitOf } from "../../../controllers/rollout/scheduling/parallelism.ts";

/** The sentences of a change to a cluster. */
async function describe(
  action: Partial<RolloutAction>,
  maxParallelism = 0,
  size = { controlPlanes: 0, workers: 100 },
): Promise<string[]> {
  const after = createOverlay({ peek: () => undefined, snapshot: () => [] });
  const labels = { [LABEL_CLUSTER]: "c", [LABEL_MACHINE_SET]: "s", [LABEL_CONNECTED]: "" };
  const spec = { updateStrategy: 1, updateStrategyConfig: { rolling: { maxParallelism } } };
  derive(after, MachineSet, "s", { spec, labels });
  const ofPlanes = { ...labels, [LABEL_MACHINE_SET]: "p", [LABEL_CONTROL_PLANE_ROLE]: "" };
  derive(after, MachineSet, "p", { spec, labels: ofPlanes });
  for (let number = 0; number < size.workers + size.controlPlanes; number++) {
    for (const type of [MachineSetNode, ClusterMachine, ClusterMachineStatus]) {
      derive(after, type, `w${number}`, {
        spec: {},
        labels: number < size.workers ? labels : ofPlanes,
      });
    }
  }
  const filteredView = { has: () => true, look: () => "missing" as const };
  const context = { before: after, after, filteredView, made: [], nowMs: 0, pause: async () => {} };
  const effects = await predictRollout(context, listResources(after, ClusterMachine), {
    words: (machines) => machines,
    weight: Weight.RESTART,
    limitOf: (set) => limitOf(set, true),
    work: "apply",
    ...action,
  });
  return [...effects, ...predictDurations(effects)].map(({ text }) => text);
}

Deno.test("a plan names the waves of a change, and estimates its duration", async () => {
  const changeOf = (isInert: boolean) => () => ({ key: "a", isInert });
  deepStrictEqual(await describe({ changeOf: changeOf(true) }), [
    "100 machines of s, one first and then in growing waves.",
    "The rollout in c takes about 2 minutes.",
  ]);
  deepStrictEqual(await describe({ changeOf: changeOf(false) }), [
    "100 machines of s, one first and then in growing waves of up to 10.",
    "The rollout in c takes about 4 minutes.",
  ]);
  deepStrictEqual(await describe({ changeOf: changeOf(true) }, 2), [
    "100 machines of s, 2 at a time.",
    "The rollout in c takes about 11 minutes.",
  ]);
  deepStrictEqual(await describe({ work: "reboot", purpose: DisruptionPurpose.CONFIG }), [
    "100 machines of s, 1 at a time.",
    "The rollout in c takes about 3.5 hours, if a drain and a reboot take about 2 minutes.",
  ]);
});

Deno.test("an estimate follows the change's impact, and counts the canary and the probes", async () => {
  const estimates = await Promise.all((["none", "kubelet", "any"] as const).map(async (impact) => {
    const changeOf = () => ({ key: "a", isInert: impact === "none", impact });
    const lines = await describe({ changeOf }, 0, { controlPlanes: 5, workers: 1 });
    return /takes (.*)\./.exec(lines.join())?.[1];
  }));
  deepStrictEqual(estimates, [undefined, "about 4 minutes", "about 5 minutes"]);
});
