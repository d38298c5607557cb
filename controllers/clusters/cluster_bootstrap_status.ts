// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Bootstraps etcd on one control plane of a new cluster, exactly once.
 *
 * A second bootstrap would create a second, empty etcd cluster. So the chosen machine is stored
 * before it is called, and no other machine is tried while it is in the cluster. The machine must
 * first show that it has no etcd data, so any later data belongs to this cluster.
 *
 * Bootstrap and removal cannot miss each other. This controller stores the machine and then checks
 * whether it is leaving. The removal marks the machine as leaving and then checks whether it is
 * stored. If both see each other, the removal waits while this controller asks the machine whether
 * etcd was bootstrapped.
 *
 * A bootstrap from a backup is complete only when etcd runs, because a reboot can discard the
 * upload.
 *
 * @module
 */

import { type Timestamp, timestampFromMs } from "@bufbuild/protobuf/wkt";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import {
  type ActOptions,
  derived,
  type FactsOf,
  type GatherOptions,
  many,
  one,
  type ReaderOf,
} from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { Reason } from "../../lib/base/reason.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../proto/gen/omni/specs_pb.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { sizeOf } from "../../resources/cluster/set_allocation.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { BackupReason } from "../../resources/reasons/backup.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { isUnknownTalos } from "../../resources/talos/minors.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";
import { Machine } from "../../resources/machine/machine.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosTarget } from "../../talos/target.ts";
import { findTarget } from "../shared/talos_target.ts";
import { planRelease } from "../shared/release.ts";
import {
  BACKUP_TARGET,
  type BackupPorts,
  FIRST_BACKUP,
  openBackupTarget,
  TRANSFER_MS,
} from "./backup/backup_target.ts";
import {
  isVoting,
  type ListedMachine,
  listMachines,
  MACHINE_SOURCES,
  restartKubelets,
} from "./backup/survey.ts";
import { MachineRestoreCheck } from "../../resources/backup/restore_check.ts";

const INPUTS = {
  controlPlanes: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  sets: many(MachineSet, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }),
  sessions: many(TalosSessionStatus, LABEL_CLUSTER),
  current: one(ClusterBootstrapStatus),
  machines: many(ClusterMachine, LABEL_CLUSTER),
  targets: MACHINE_SOURCES,
  backup: FIRST_BACKUP,
  backupTarget: BACKUP_TARGET,
};

const ANSWERED_AFTER_RESTORE = derived(
  { checks: many(MachineRestoreCheck, LABEL_CLUSTER) },
  ({ checks }) => checks.some(({ spec }) => spec.etcdMemberId !== 0n),
);

/** The inputs of the decision, besides the cluster. */
export interface BootstrapFacts extends FactsOf<typeof INPUTS> {
  /** The control planes that could start etcd now. */
  readonly ready: readonly TalosTarget[];
  /** The cluster's workers; read only before a bootstrap from a backup. */
  readonly workers: readonly ListedMachine[];
  /** The chosen machine is leaving, and has no etcd data. */
  readonly isCalledOff: boolean;
  /** A machine has shown a restored server that etcd runs. */
  readonly hasAnsweredAfterRestore?: boolean;
  readonly nowMs: number;
}

/** Checks machines for old etcd data, or bootstraps etcd on one machine. */
export type Bootstrap =
  | { readonly kind: "inspect"; readonly targets: readonly TalosTarget[] }
  | { readonly kind: "start" | "restore"; readonly target: TalosTarget };

type RestorePorts = Omit<BackupPorts, "clock">;

/** The interval at which a restored etcd is polled, in ms. */
const REQUEUE_MS = 2_000;

/** The timeout of every call except the upload of a backup, in ms. */
const START_MS = 2 * 60_000;

/** This restore wipes nothing, so it is tried on any Talos. It also ends after the user's own. */
const ON_UNKNOWN_TALOS = "; this release of Batuta does not know its Talos, so if etcd does not " +
  'start, run "talosctl bootstrap --recover-from SNAPSHOT" on that machine';

/** Creates the controller that bootstraps etcd. */
export function clusterBootstrapStatusController(
  { talos, clock, ...ports }: RestorePorts & {
    readonly clock: Clock;
    readonly talos: Pick<TalosApi, "bootstrap" | "hasEtcdData">;
  },
): Controller {
  return defineController({
    name: "cluster.ClusterBootstrapStatusController",
    primary: Cluster,
    inputs: { ...INPUTS, hasAnsweredAfterRestore: ANSWERED_AFTER_RESTORE },
    output: ClusterBootstrapStatus,
    plansTeardown: true,
    actTimeoutMs: TRANSFER_MS,
    gather: async (cluster, reader, options) => ({
      ...await gatherReady(talos, cluster, reader, options),
      nowMs: clock.nowMs(),
    }),
    plan: planClusterBootstrapStatus,
    act: async (_cluster, action, { signal, facts }) => {
      if (action.kind === "restore") return await restore(ports, action.target, { signal, facts });
      await withBootstrapTimeout(clock, signal, async (signal) => {
        if (action.kind !== "inspect") return await talos.bootstrap(action.target, { signal });
        for (const target of action.targets) await requireEmpty(talos, target, signal);
      });
    },
  });
}

async function withBootstrapTimeout(
  clock: Clock,
  outer: AbortSignal,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const end = new AbortController();
  const timer = clock.sleep(START_MS, end.signal).then(() =>
    end.abort(
      new CodedError(
        "deadlineExceeded",
        `Cannot start etcd: no answer within ${START_MS / 1000} s to the bootstrap request`,
      ),
    )
  );
  try {
    await work(AbortSignal.any([outer, end.signal]));
  } finally {
    end.abort();
    await timer;
  }
}

async function gatherReady(
  talos: Pick<TalosApi, "hasEtcdData">,
  { metadata }: Resource<typeof Cluster>,
  reader: ReaderOf<typeof INPUTS>,
  options: GatherOptions<typeof INPUTS>,
): Promise<Pick<BootstrapFacts, "ready" | "workers" | "isCalledOff">> {
  const { controlPlanes, sessions, backup, current } = options.inputs;
  const reached = new Set(
    sessions.filter(({ spec }) => spec.connected).map(({ metadata }) => metadata.id),
  );
  const ready: TalosTarget[] = [];
  let isCalledOff = false;
  if (current?.spec.bootstrapped || metadata.phase !== "running") {
    return { ready, workers: [], isCalledOff };
  }
  for (const controlPlane of controlPlanes) {
    const { id } = controlPlane.metadata;
    const machine = reached.has(id) ? await reader.find(Machine, id) : undefined;
    if (machine === undefined) continue;
    const target = await findTarget(machine, reader);
    const isChosen = current?.spec.etcdMachines.includes(id);
    // The status may not show yet that a removal found no etcd data and is about to reset the
    // machine.
    if ((await reader.find(ClusterMachine, id))?.metadata.phase === "running") {
      // A machine that was removed meanwhile stays until its bootstrap is confirmed.
      const isKept = isChosen && controlPlane.spec.stage === Stage.BEFORE_DESTROY;
      if (isKept || isReadyForBootstrap(controlPlane)) ready.push(target);
    } else if (isChosen) {
      isCalledOff = !await talos.hasEtcdData(target, { signal: options.signal });
      if (!isCalledOff) ready.push(target);
    }
  }
  const workers = backup === undefined ? [] : await listMachines(metadata.id, "workers", reader);
  return { ready, workers, isCalledOff };
}

async function restore(
  ports: RestorePorts,
  target: TalosTarget,
  { facts: { backupTarget, backup = "", workers }, signal }: ActOptions<BootstrapFacts>,
): Promise<{ bootstrapped: boolean }> {
  const { etcdDisk } = ports;
  const inspection = await etcdDisk.inspect(target, signal);
  if (inspection.state === "empty") {
    const [archive, owner] = openBackupTarget(ports, backupTarget);
    await etcdDisk.recover(target, archive.read(owner, backup, signal), signal);
  }
  if (isVoting(inspection)) await restartKubelets(etcdDisk, workers, signal);
  return { bootstrapped: isVoting(inspection) };
}

/** Throws if the machine has etcd data, which would revive an old cluster. */
async function requireEmpty(
  talos: Pick<TalosApi, "hasEtcdData">,
  target: TalosTarget,
  signal: AbortSignal,
): Promise<void> {
  if (!await talos.hasEtcdData(target, { signal })) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot start etcd: machine "${target.machineId}" has data of an earlier etcd cluster; remove the machine ` +
      "from the cluster, which wipes it, only if that data can be erased; keep it switched off otherwise",
  );
}

/** A control plane that has its configuration and waits for etcd. */
function isReadyForBootstrap({ spec }: Resource<typeof ClusterMachineStatus>): boolean {
  return spec.configUpToDate && (spec.stage === Stage.BOOTING || spec.stage === Stage.RUNNING);
}

/** A set that lacks machines of its class reports the cause itself, such as a provider's error. */
function whyNoControlPlane(sets: BootstrapFacts["sets"]): Reason {
  return sets.map(sizeOf).some((size) => size > 0 && size < Infinity)
    ? ClusterReason.WaitingForDependency("a control plane from the machine class")
    : ClusterReason.NoControlPlane();
}

/** Decides whether etcd must be started, and where. */
export function planClusterBootstrapStatus(
  cluster: Resource<typeof Cluster>,
  {
    current,
    machines,
    ready,
    backup,
    controlPlanes: statuses,
    sets,
    isCalledOff,
    hasAnsweredAfterRestore,
    nowMs,
  }: BootstrapFacts,
): Plan<typeof ClusterBootstrapStatus, Bootstrap> {
  const release = planRelease(cluster, machines.length);
  if (release !== undefined) return release;
  const controlPlanes = machines.map(({ metadata }) => metadata)
    .filter(({ labels }) => LABEL_CONTROL_PLANE_ROLE in labels).map(({ id }) => id);
  const before = current?.spec.etcdMachines ?? [];
  const createdAt = current?.spec.createdAt;
  const started = { bootstrapped: true, ...createdAt && { createdAt } };
  const holders = before.filter((id) => controlPlanes.includes(id));
  if (hasAnsweredAfterRestore) return writtenFor(controlPlanes, { bootstrapped: true });
  // The etcd of an imported cluster already runs.
  if (isImporting(cluster.metadata) && controlPlanes.length > 0) {
    return writtenFor(controlPlanes, { bootstrapped: true });
  }
  if (current?.spec.bootstrapped === true) {
    if (holders.length === 0) return { kind: "destroy", reason: "etcd has gone with its machines" };
    return writtenFor(controlPlanes, started);
  }
  if (controlPlanes.length === 0) return wait(whyNoControlPlane(sets));
  // The bootstrap reply may be lost. If another control plane is ready, it has joined that etcd.
  const hasJoined = statuses.some(({ metadata: { id }, spec }) =>
    spec.ready && spec.stage === Stage.RUNNING && controlPlanes.includes(id) && !before.includes(id)
  );
  if (before.length > 0 && backup === undefined && hasJoined) {
    return writtenFor(controlPlanes, started);
  }
  if (isCalledOff) return { kind: "destroy", reason: "the machine that was to start etcd leaves" };
  const [chosen] = holders;
  if (chosen === undefined) {
    const [first] = ready;
    if (first === undefined) return wait(ClusterReason.WaitingForBootstrap());
    return {
      ...writtenFor([first.machineId], {
        bootstrapped: false,
        ...backup === undefined && { createdAt: timestampFromMs(nowMs) },
      }),
      action: { kind: "inspect", targets: ready },
      retryAfterMs: 0,
    };
  }
  const target = ready.find(({ machineId }) => machineId === chosen);
  if (target === undefined) {
    return wait(ClusterReason.BootstrapMachineNotReady(chosen), { retryAfterMs: 60_000 });
  }
  if (backup !== undefined) {
    return {
      ...writtenFor([chosen], { bootstrapped: false }),
      action: { kind: "restore", target },
      waiting: BackupReason.EtcdRestoreInProgress(
        `etcd is starting from backup ${backup} on machine ${chosen}` +
          (isUnknownTalos(cluster.spec.talosVersion) ? ON_UNKNOWN_TALOS : ""),
      ),
      retryAfterMs: REQUEUE_MS,
    };
  }
  return { ...writtenFor([chosen], started), action: { kind: "start", target } };
}

/** The status, with the machines that may have etcd data. */
function writtenFor(
  machines: readonly string[],
  spec: { readonly bootstrapped: boolean; readonly createdAt?: Timestamp },
) {
  return { kind: "write" as const, spec: { ...spec, etcdMachines: [...machines] } };
}
