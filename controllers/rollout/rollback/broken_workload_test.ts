// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual } from "node:assert/strict";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { ReplicaFailure_State as State } from "../../../proto/gen/batuta/drain_pb.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { AppliedPatches, toPatchSet } from "../../../resources/config/config_rollback.ts";
import {
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterDrainStatus } from "../../../resources/maintenance/disruption.ts";
import { keyOfChange } from "../../../resources/rollout/machine_rollouts.ts";
import { rolloutChange } from "../records/desired_changes.ts";
import { type BrokenWorkloadFacts, findBreakingChange } from "./broken_workload.ts";
import { revisionOfPatch } from "../../../resources/config/patch_versions.ts";

const patch = (text: string) =>
  fakeResource(ClusterMachineConfigPatch, "w1", { patchIds: ["a"], patches: [text] });
const keyOf = (text: string): string =>
  keyOfChange(rolloutChange(Kind.PATCH, revisionOfPatch(toPatchSet(patch(text)), "a"), "a"));
const statusOf = (clusterMachineConfigSha256: string) =>
  fakeResource(ClusterMachineConfigStatus, "w1", { clusterMachineConfigSha256 });

function failed({ state = State.CAUSED_BY_CHANGE, machine = "w1", key = keyOf("bad") } = {}) {
  const rollouts = [{ keys: [key], workloads: [{ failure: { state, machine } }] }];
  return { drains: fakeResource(ClusterDrainStatus, "c", { rollouts }) };
}

function isBlamed(facts: Partial<BrokenWorkloadFacts>): boolean {
  const [earlier, passed] = [toPatchSet(patch("good")), toPatchSet(patch("bad"))];
  return findBreakingChange("w1", {
    ...failed(),
    applied: fakeResource(AppliedPatches, "w1", { configSha256: "1", earlier, passed }),
    desired: patch("bad"),
    status: statusOf("1"),
    maintenance: undefined,
    watch: undefined,
    ...facts,
  }) !== undefined;
}

Deno.test("a patch is blamed for a workload only by a finished comparison of that very change", () => {
  strictEqual(isBlamed({}), true);
  const cases: Readonly<Record<string, Partial<BrokenWorkloadFacts>>> = {
    "stale: an earlier revision": failed({ key: keyOf("good") }),
    "stale: edited since": { desired: patch("fixed") },
    "stale: another configuration runs": { status: statusOf("2") },
    "stale: retried": { maintenance: fakeResource(ClusterMaintenance, "c", { patchAttempt: 1 }) },
    "missing: no drain status": { drains: undefined },
    "missing: no record of the patches": { applied: undefined },
    "missing: still comparing": failed({ state: State.COMPARING }),
    "missing: not comparable": failed({ state: State.UNEXPLAINED }),
    "another machine": failed({ machine: "w2" }),
    "an upgrade": failed({ key: keyOfChange(rolloutChange(Kind.TALOS, "1.13.10")) }),
  };
  for (const [name, facts] of Object.entries(cases)) strictEqual(isBlamed(facts), false, name);
});
