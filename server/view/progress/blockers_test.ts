// SPDX-License-Identifier: AGPL-3.0-or-later

import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { deepStrictEqual } from "node:assert/strict";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { listBlockers } from "./blockers.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { digestOfGroup } from "../../../controllers/shared/group_digest.ts";
import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import { openState } from "../../../lib/cosi/state/core.ts";
import { openMemoryStore } from "../../../lib/cosi/store/memory.ts";
import { fakeResource } from "../../../lib/cosi/testing.ts";
import { type Content, putResource } from "../../../lib/cosi/typed.ts";
import { RolloutBlocker_Kind as Kind } from "../../../proto/gen/batuta/progress_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../../resources/kubernetes/manifests.ts";
import { ConfigReason } from "../../../resources/reasons/config.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import * as label from "../../../resources/labels.ts";

/** A ready cluster with the machine "m", whose controllers are idle. */
async function start() {
  const state = await openState({ store: openMemoryStore() });
  const [queued, waits] = [new Set<ResourceType>(), new Map<ResourceType, ItemWait>()];
  const labels = { [label.LABEL_CLUSTER]: "c", [label.LABEL_CONNECTED]: "" };
  const put = <T extends ResourceType>(type: T, id: string, content: Content<T>) =>
    putResource(state, type, { id, labels, ...content });
  await put(ClusterStatus, "c", { spec: { ready: true } });
  await put(MachineSetNode, "m", { spec: {} });
  await put(ClusterMachineStatus, "m", {
    spec: { ready: true, stage: Stage.RUNNING, configUpToDate: true },
  });
  const progressOf = (output: ResourceType) => ({
    isReconciling: queued.has(output),
    wait: waits.get(output),
  });
  return {
    put,
    queued,
    wait(output: ResourceType, { code, severity, message: reason }: Reason): void {
      const item = { controller: "", type: "", id: "", blockers: [], attempts: 0, sinceMs: 0 };
      waits.set(output, { ...item, state: "waiting", code, severity, reason });
    },
    blockers: () =>
      listBlockers({ state, runtime: { progressOf } }, fakeResource(Cluster, "c", {}))
        .map(({ kind, id, isFailure }) => `${Kind[kind]} ${id}${isFailure ? " failed" : ""}`),
    [Symbol.asyncDispose]: () => state.close(),
  };
}

Deno.test("a write blocks the rollout before any status shows it", async () => {
  await using site = await start();
  deepStrictEqual(site.blockers(), []);
  site.queued.add(ClusterMachineConfigPatch);
  deepStrictEqual(site.blockers(), ["RECONCILE "]);
});

Deno.test("a machine with its last configuration blocks while the next cannot be generated", async () => {
  await using site = await start();
  site.wait(ClusterMachineConfig, ConfigReason.SecretNotFound("token"));
  deepStrictEqual(site.blockers(), ["CONFIG m failed"]);
});

Deno.test("a ready machine blocks until it has passed the health gate or is locked", async () => {
  await using site = await start();
  await site.put(ClusterMachineConfigStatus, "m", { spec: { gate: GateState.PENDING } });
  deepStrictEqual(site.blockers(), ["HEALTH_GATE m"]);
  site.wait(ClusterMachineConfigStatus, RolloutReason.HealthGateFailed("a patch", "no API"));
  deepStrictEqual(site.blockers(), ["HEALTH_GATE m failed"]);
  const locked = { [label.ANNOTATION_MACHINE_LOCKED]: "" };
  await site.put(MachineSetNode, "m", { spec: {}, annotations: locked });
  deepStrictEqual(site.blockers(), []);
});

Deno.test("a manifest group blocks until its current content is applied", async () => {
  await using site = await start();
  const status = (data: string, state: string, error = "") =>
    site.put(KubernetesManifestGroupStatus, "g", {
      spec: {
        sha256: digestOfGroup(fakeResource(KubernetesManifestGroup, "g", { data })),
        objects: [{ kind: "Job", name: "hook", state, error }],
      },
    });
  await site.put(KubernetesManifestGroup, "g", { spec: { data: "new" } });
  await status("old", "applied");
  deepStrictEqual(site.blockers(), ["MANIFESTS g"]);
  await status("new", "failed", "the field is immutable");
  deepStrictEqual(site.blockers(), ["MANIFESTS g failed"]);
  await status("new", "applied");
  deepStrictEqual(site.blockers(), []);
});

Deno.test("a machine that has not left and a set that lacks machines block", async () => {
  await using site = await start();
  await site.put(ClusterMachineStatus, "old", { spec: { isRemoved: true } });
  await site.put(MachineSet, "s", {
    spec: { machineAllocation: { name: "any", machineCount: 1 } },
  });
  deepStrictEqual(site.blockers(), ["REMOVAL old", "READINESS s"]);
});

Deno.test("a cluster is not settled while the record of a change may be unwritten", async () => {
  for (const type of [MachineRolloutStatus, Rollout]) {
    await using cluster = await start();
    cluster.queued.add(type);
    deepStrictEqual(cluster.blockers(), ["RECONCILE "]);
  }
});
