// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts etcd on one control plane of a new cluster, once.
 *
 * A bootstrap that happened is never repeated: it would make a second, empty cluster. So the machine
 * is written down before it is called, and while it is in the cluster no other one is tried. Before
 * that it must show that it has no data of etcd: from then on data can only be of this cluster.
 *
 * A start from a backup counts only when etcd is seen to run: a reboot may take the upload away.
 *
 * @module
 */

import { type Controller, defineController } from "../../cosi/controller.ts";
import {
  type ActOptions,
  type FactsOf,
  type GatherOptions,
  many,
  one,
  type ReaderOf,
} from "../../cosi/inputs.ts";
import { type Plan, wait } from "../../cosi/plan.ts";
import { CodedError } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_bootstrap_status.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine_status.ts";
import {
  ANNOTATION_ETCD_MACHINES,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../resources/labels.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session_status.ts";
import { Machine } from "../../resources/machine/machine.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { findTarget } from "../talos/target.ts";
import { planRelease } from "./release.ts";
import { type BackupPorts, FIRST_BACKUP, openShelf, SHELF, TRANSFER_MS } from "../backup/shelf.ts";
import {
  isVoting,
  type Listed,
  listMachines,
  MACHINE_SOURCES,
  restartKubelets,
} from "../backup/survey.ts";

const INPUTS = {
  controlPlanes: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  sessions: many(TalosSessionStatus, LABEL_CLUSTER),
  current: one(ClusterBootstrapStatus),
  machines: many(ClusterMachine, LABEL_CLUSTER),
  targets: MACHINE_SOURCES,
  backup: FIRST_BACKUP,
  shelf: SHELF,
};

/** What the bootstrap depends on besides the cluster. */
export interface BootstrapFacts extends FactsOf<typeof INPUTS> {
  /** The control planes that could start etcd now. */
  readonly ready: readonly TalosTarget[];
  /** Only before a start from a backup. */
  readonly workers: readonly Listed[];
}

/** Machines are to be looked at, or etcd is to be started on one. */
export type Bootstrap =
  | { readonly kind: "inspect"; readonly targets: readonly TalosTarget[] }
  | { readonly kind: "start" | "restore"; readonly target: TalosTarget };

type RestorePorts = Omit<BackupPorts, "clock">;

/** Until it is asked again whether a restored etcd runs, in ms. */
const LOOK_AGAIN_MS = 2_000;

/** Creates the controller. */
export function clusterBootstrapStatusController(
  { talos, ...ports }: RestorePorts & {
    readonly talos: Pick<TalosApi, "bootstrap" | "hasEtcdData">;
  },
): Controller {
  return defineController({
    name: "cluster.ClusterBootstrapStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterBootstrapStatus,
    plansTeardown: true,
    actTimeoutMs: TRANSFER_MS,
    gather: gatherReady,
    plan: planClusterBootstrapStatus,
    act: async (_cluster, action, { signal, facts }) => {
      if (action.kind === "start") return await talos.bootstrap(action.target, { signal });
      if (action.kind !== "inspect") return await restore(ports, action.target, { signal, facts });
      for (const target of action.targets) await requireEmpty(talos, target, signal);
    },
  });
}

async function gatherReady(
  { metadata }: Resource<typeof Cluster>,
  reader: ReaderOf<typeof INPUTS>,
  { inputs: { controlPlanes, sessions, backup, current } }: GatherOptions<typeof INPUTS>,
): Promise<Pick<BootstrapFacts, "ready" | "workers">> {
  const reached = new Set(
    sessions.filter(({ spec }) => spec.connected).map(({ metadata }) => metadata.id),
  );
  const ready: TalosTarget[] = [];
  for (const controlPlane of controlPlanes) {
    // One that was removed meanwhile is kept until its start is confirmed.
    const isKept = controlPlane.spec.stage === Stage.BEFORE_DESTROY &&
      current?.metadata.annotations[ANNOTATION_ETCD_MACHINES] === controlPlane.metadata.id;
    if (!(isKept || isReadyForBootstrap(controlPlane)) || !reached.has(controlPlane.metadata.id)) {
      continue;
    }
    // Its status may lag behind a removal that has found no etcd, and is about to wipe it.
    const member = await reader.find(ClusterMachine, controlPlane.metadata.id);
    if (member?.metadata.phase === "tearingDown") continue;
    const machine = await reader.find(Machine, controlPlane.metadata.id);
    if (machine !== undefined) ready.push(await findTarget(machine, reader));
  }
  const isRestoring = backup !== undefined && current?.spec.bootstrapped !== true;
  return { ready, workers: isRestoring ? await listMachines(metadata.id, "workers", reader) : [] };
}

async function restore(
  ports: RestorePorts,
  target: TalosTarget,
  { facts: { shelf, backup = "", workers }, signal }: ActOptions<BootstrapFacts>,
): Promise<{ bootstrapped: boolean }> {
  const { etcdDisk } = ports;
  const sight = await etcdDisk.inspect(target, signal);
  if (sight.state === "empty") {
    const [archive, owner] = openShelf(ports, shelf);
    await etcdDisk.recover(target, archive.read(owner, backup, signal), signal);
  }
  if (isVoting(sight)) await restartKubelets(etcdDisk, workers, signal);
  return { bootstrapped: isVoting(sight) };
}

/** Throws for a machine whose etcd has a past: it would come back instead of a new cluster. */
async function requireEmpty(
  talos: Pick<TalosApi, "hasEtcdData">,
  target: TalosTarget,
  signal: AbortSignal,
): Promise<void> {
  if (!await talos.hasEtcdData(target, { signal })) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot start etcd: machine "${target.machineId}" has data of an earlier one; take the machine ` +
      "out of the cluster, which wipes it, and add it again",
  );
}

/** A control plane that has its configuration and waits for etcd. */
function isReadyForBootstrap({ spec }: Resource<typeof ClusterMachineStatus>): boolean {
  return spec.configUpToDate && (spec.stage === Stage.BOOTING || spec.stage === Stage.RUNNING);
}

/** Decides whether etcd must be started, and where. */
export function planClusterBootstrapStatus(
  cluster: Resource<typeof Cluster>,
  { current, machines, ready, backup, controlPlanes: statuses }: BootstrapFacts,
): Plan<typeof ClusterBootstrapStatus, Bootstrap> {
  const release = planRelease(cluster, machines.length);
  if (release !== undefined) return release;
  const controlPlanes = machines.map(({ metadata }) => metadata)
    .filter(({ labels }) => LABEL_CONTROL_PLANE_ROLE in labels).map(({ id }) => id);
  const before = current?.metadata.annotations[ANNOTATION_ETCD_MACHINES]?.split(",") ?? [];
  const holders = before.filter((id) => controlPlanes.includes(id));
  if (current?.spec.bootstrapped === true) {
    if (holders.length === 0) return { kind: "destroy", reason: "etcd has gone with its machines" };
    return writtenFor(controlPlanes, { bootstrapped: true });
  }
  if (controlPlanes.length === 0) return wait("the cluster has no control plane");
  // The answer to the start may be lost with its machine; no other is ready before it has joined.
  const hasJoined = statuses.some(({ metadata: { id }, spec }) =>
    spec.ready && spec.stage === Stage.RUNNING && controlPlanes.includes(id) && !before.includes(id)
  );
  if (before.length > 0 && backup === undefined && hasJoined) {
    return writtenFor(controlPlanes, { bootstrapped: true });
  }
  const [chosen] = holders;
  if (chosen === undefined) {
    const [first] = ready;
    if (first === undefined) return wait("no control plane is ready to start etcd");
    return {
      ...writtenFor([first.machineId], { bootstrapped: false }),
      action: { kind: "inspect", targets: ready },
      retryAfterMs: 0,
    };
  }
  const target = ready.find(({ machineId }) => machineId === chosen);
  if (target === undefined) {
    return wait(
      `etcd may have been started on machine "${chosen}", which is not ready: ` +
        "bring it back, or take it out of the cluster",
    );
  }
  if (backup !== undefined) {
    return {
      ...writtenFor([chosen], { bootstrapped: false }),
      action: { kind: "restore", target },
      waiting: `etcd is starting from backup ${backup} on machine "${chosen}"`,
      retryAfterMs: LOOK_AGAIN_MS,
    };
  }
  return { ...writtenFor([chosen], { bootstrapped: true }), action: { kind: "start", target } };
}

/** The status with the machines that may hold data of etcd. */
function writtenFor(machines: readonly string[], spec: { readonly bootstrapped: boolean }) {
  const annotations = { [ANNOTATION_ETCD_MACHINES]: machines.join(",") };
  return { kind: "write", spec, annotations } as const;
}
