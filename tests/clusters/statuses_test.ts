// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Compares statuses with the actual machine state throughout a machine's time in a cluster. */

import { deepStrictEqual, ok, strictEqual } from "node:assert/strict";
import type { Resource, ResourceType, SpecOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type EmulatedMachine, type MachineView, startMachine } from "../../lab/machine.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ConditionType,
  ControlPlaneStatusSpec_Condition_Status as ConditionStatus,
  MachineSetPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ControlPlaneStatus } from "../../resources/cluster/control_plane.ts";
import { MachineSet, MachineSetNode } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  createResource,
  listResources,
  startServerProcess,
  TALOS_VERSION,
  within,
} from "../support/server_process.ts";
import { unprotect } from "../support/unprotect.ts";

const DEADLINE_MS = 120_000;
const CLUSTER = "one";
const SET = "one-control-planes";

/** One version of a status, and the machine's state when that version was observed. */
interface Moment<T extends ResourceType> {
  readonly spec: SpecOf<T>;
  readonly view: MachineView;
  readonly bootId: string;
  /** Talos has reported ready in this boot. It may take that back while static pods start. */
  readonly wasReady: boolean;
}

/** Records every version of the statuses of a type. */
async function record<T extends ResourceType>(
  state: State,
  type: T,
  machine: EmulatedMachine,
  signal: AbortSignal,
): Promise<Moment<T>[]> {
  const moments: Moment<T>[] = [];
  const readyBoots = new Set<string>();
  const stop = machine.onChange(() => {
    const { stage, isReady } = machine.view();
    if (stage === "running" && isReady) readyBoots.add(machine.bootId);
  });
  signal.addEventListener("abort", stop);
  const { namespace } = type;
  const watch = await state.watchKind({ namespace, type: type.type }, { signal });
  void (async () => {
    for await (const events of watch) {
      for (const { type: what, resource } of events) {
        if (what !== "created" && what !== "updated") continue;
        const spec = resource.decode(type.schema) as SpecOf<T>;
        const { bootId } = machine;
        moments.push({ spec, view: machine.view(), bootId, wasReady: readyBoots.has(bootId) });
      }
    }
  })().catch(() => {});
  return moments;
}

/** Records all statuses of a machine and its cluster. */
async function recordAll(state: State, machine: EmulatedMachine, signal: AbortSignal) {
  return {
    machines: await record(state, ClusterMachineStatus, machine, signal),
    sets: await record(state, MachineSetStatus, machine, signal),
    clusters: await record(state, ClusterStatus, machine, signal),
    controlPlanes: await record(state, ControlPlaneStatus, machine, signal),
  };
}

async function statusOf<T extends ResourceType>(state: State, type: T): Promise<Resource<T>> {
  const [found] = await listResources(state, type);
  if (found === undefined) throw new Error(`There is no ${type.type}`);
  return found;
}

async function isClusterReady(state: State): Promise<boolean> {
  return (await listResources(state, ClusterStatus)).some(({ spec }) => spec.ready);
}

function isEtcdReady({ spec }: Moment<typeof ControlPlaneStatus>): boolean {
  return spec.conditions.some(({ type, status }) =>
    type === ConditionType.Etcd && status === ConditionStatus.Ready
  );
}

Deno.test("statuses reflect a machine's state, from its creation to its removal", async () => {
  await using server = await startServerProcess();
  const { state, kernelArgs } = server;
  const machine = startMachine({ kernelArgs });
  const stop = new AbortController();
  try {
    await within(
      DEADLINE_MS,
      "the machine is inventoried",
      async () =>
        (await listResources(state, MachineStatus)).some(({ spec }) =>
          (spec.hardware?.blockdevices.length ?? 0) > 0
        ),
    );
    const seen = await recordAll(state, machine, stop.signal);
    const labels = { [LABEL_CLUSTER]: CLUSTER, [LABEL_CONTROL_PLANE_ROLE]: "" };
    await createResource(state, Cluster, CLUSTER, {
      talosVersion: TALOS_VERSION,
      kubernetesVersion: "1.34.1",
    });
    await createResource(state, MachineSet, SET, {}, labels);
    const ofSet = { ...labels, [LABEL_MACHINE_SET]: SET };
    await createResource(state, MachineSetNode, machine.uuid, {}, ofSet);

    await within(DEADLINE_MS, "the cluster is ready", () => isClusterReady(state));
    checkCreation(seen);

    Object.values(seen).forEach((moments) => moments.splice(0));
    await rebootAndReturn(state, machine);
    checkReboot(seen);

    Object.values(seen).forEach((moments) => moments.splice(0));
    await createResource(state, ConfigPatch, "one-patch", {
      data: "machine:\n    env:\n        TOLD: truly\n",
    }, { [LABEL_CLUSTER]: CLUSTER });
    await within(
      DEADLINE_MS,
      "the machine runs with the patch",
      () => machine.config?.includes("TOLD: truly") === true && machine.view().isReady,
    );
    await within(DEADLINE_MS, "the cluster is ready", () => isClusterReady(state));
    checkPatch(seen);

    Object.values(seen).forEach((moments) => moments.splice(0));
    await unprotect(state, CLUSTER);
    await state.teardownAndDestroy({ namespace: "default", type: Cluster.type, id: CLUSTER });
    await within(
      DEADLINE_MS,
      "the machine is in maintenance",
      () => machine.view().stage === "maintenance",
    );
    strictEqual(seen.machines.some(({ spec }) => spec.isRemoved && spec.ready), false);
    strictEqual(seen.clusters.some(({ spec }) => spec.phase === Phase.DESTROYING), true);
    strictEqual(
      seen.clusters.some(({ spec }) => spec.phase === Phase.DESTROYING && spec.ready),
      false,
    );
  } finally {
    stop.abort();
    await machine.close();
  }
});

type Seen = Awaited<ReturnType<typeof recordAll>>;

/** No status is ready before the machine is, and the phases go from scaling up to running. */
function checkCreation({ machines, sets, clusters, controlPlanes }: Seen): void {
  for (const { spec, wasReady } of machines) if (spec.ready) strictEqual(wasReady, true);
  const states = sets.map(({ spec }) => spec.phase);
  deepStrictEqual([...new Set(states)], [MachineSetPhase.ScalingUp, MachineSetPhase.Running]);
  const phases = clusters.map(({ spec }) => spec.phase);
  deepStrictEqual([...new Set(phases)], [Phase.SCALING_UP, Phase.RUNNING]);
  for (const { spec, view } of clusters) {
    if (spec.kubernetesAPIReady) strictEqual(view.services["etcd"], "Running");
  }
  for (const moment of controlPlanes) {
    if (isEtcdReady(moment)) strictEqual(moment.view.services["etcd"], "Running");
  }
  strictEqual(controlPlanes.some(isEtcdReady), true);
}

async function rebootAndReturn(state: State, machine: EmulatedMachine): Promise<void> {
  const { bootId } = machine;
  machine.reboot();
  await within(
    DEADLINE_MS,
    "the status knows of the reboot",
    async () => !(await statusOf(state, ClusterMachineStatus)).spec.ready,
  );
  await within(
    DEADLINE_MS,
    "the machine is back",
    () => machine.bootId !== bootId && machine.view().isReady,
  );
  await within(DEADLINE_MS, "the cluster is ready", () => isClusterReady(state));
}

/** A reboot makes the statuses not ready, but their phase stays running. */
function checkReboot({ machines, sets, clusters, controlPlanes }: Seen): void {
  ok(machines.some(({ spec }) => !spec.ready));
  deepStrictEqual([...new Set(sets.map(({ spec }) => spec.phase))], [MachineSetPhase.Running]);
  deepStrictEqual([...new Set(clusters.map(({ spec }) => spec.phase))], [Phase.RUNNING]);
  ok(clusters.some(({ spec }) => !spec.ready && !spec.controlplaneReady));
  ok(controlPlanes.some((moment) => !isEtcdReady(moment)));
}

/** Once the patch is pending, only the boot that has it may be reported ready and up to date. */
function checkPatch({ machines, clusters }: Seen): void {
  const first = machines.findIndex(({ spec }) => !spec.configUpToDate);
  ok(first >= 0);
  const last = machines.at(-1)?.bootId;
  for (const { spec, bootId } of machines.slice(first)) {
    if (spec.ready && spec.configUpToDate) strictEqual(bootId, last);
  }
  ok(clusters.some(({ spec }) => !spec.ready));
}
