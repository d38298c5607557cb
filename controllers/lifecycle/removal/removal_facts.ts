// SPDX-License-Identifier: AGPL-3.0-or-later

/** The inputs and actions of removing a machine from its cluster. @module */

import { type Moment, momentOf } from "../../../lib/base/listening.ts";
import {
  held,
  lookup,
  one,
  parent,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type DataDisk,
  DisruptionPurpose,
  MachineDisruptionSpec_Step as DisruptionStep,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { type MachineRemoval, RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { isProtected } from "../../../resources/cluster/deletion_protection.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import {
  ClusterDisruptions,
  DisruptionRequest,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { sizeOf } from "../../../resources/cluster/set_allocation.ts";
import { KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { listActiveSlots, REMOVAL_ID } from "../../safety/guards/operation_ids.ts";
import { isRequestFor } from "../../safety/guards/pending_operations.ts";
import { OBSERVED } from "../../shared/observed.ts";
import { OTHER_TARGETS } from "../../shared/talos_target.ts";
import {
  FINAL_CHECK_SOURCES,
  type FinalCheck,
  type FinalCheckContext,
  type Intent,
  runFinalCheck,
  UNCHECKED,
} from "../../rollout/disruption/final_check.ts";
import {
  findMachineNode,
  isStaying,
  type MachineNode,
} from "../../rollout/disruption/machine_node.ts";
import { HAS_HEALTH_CHECKS } from "../../safety/guards/policy.ts";
import { listConnected } from "../../safety/etcd/survey.ts";
import { findWorkersBehind, WORKER_SOURCES, type WorkersBehind } from "./workers_behind.ts";
import {
  isUnlisted,
  MachineRestoreCheck,
  mayBeMember,
  RestoreCheck,
} from "../../../resources/backup/restore_check.ts";
import { isReleased } from "../../../resources/cluster/release.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { PendingRemoval } from "../../../resources/kubernetes/pending_removal.ts";
import { findLostCancellation } from "./lost_cancellation.ts";
import { REJOIN_FAULT } from "./rejoin_guard.ts";

/** Inputs that are read only for machines that are being removed. */
export const REMOVAL_INPUTS = {
  restoreCheck: one(MachineRestoreCheck),
  forced: one(NodeForceDestroyRequest),
  cluster: quiet(parent(Cluster, LABEL_CLUSTER)),
  set: quiet(parent(MachineSet, LABEL_MACHINE_SET)),
  disruption: unread(one(MachineDisruption)),
  request: quiet(one(DisruptionRequest)),
  ofSet: lookup(MachineSetSlots, MachineSetNode, ClusterDisruptions, PendingRemoval),
  // Triggers no reconcile: a call that fails because of this status is retried anyway.
  bootstrap: lookup(ClusterBootstrapStatus),
  policy: lookup(RiskPolicy),
  hasChecks: HAS_HEALTH_CHECKS,
  finalCheck: FINAL_CHECK_SOURCES,
  // The etcd member ID and the node name are needed until the removal ends.
  identity: held(ClusterMachineIdentity),
  session: one(TalosSessionStatus),
  isObserved: OBSERVED,
  peers: OTHER_TARGETS,
  workers: WORKER_SOURCES,
  rejoinFault: REJOIN_FAULT,
  ...KUBERNETES_TARGET_INPUTS,
};

/** The inputs of a removal, in addition to the machine's configuration status. */
export interface RemovalFacts extends Moment {
  /** The machine has been observed since the server started. */
  readonly isObserved: boolean;
  /** The user has forced the removal with a NodeForceDestroyRequest. */
  readonly isForced: boolean;
  /** The machine must not be touched: its cluster leaves this server, or it runs in another role. */
  readonly isDetached?: boolean;
  /** It may run the cluster's configuration without a record of that, as after a server restore. */
  readonly mayBeConfigured?: boolean;
  /** The whole cluster or control plane is being deleted, so no drain or etcd removal is needed. */
  readonly isClusterLeaving: boolean;
  /**
   * The current session uses the cluster's credentials, which proves that the machine is
   * configured.
   */
  readonly isAuthenticated: boolean;
  /** The last error of the Talos session. Empty if the session works or the cause is unknown. */
  readonly sessionError: string;
  /** Absent for a worker, and if the cluster has no etcd to preserve. */
  readonly etcd: EtcdMembership | undefined;
  /** The control plane on which etcd may have been bootstrapped, until that is confirmed. */
  readonly starter?: string | undefined;
  /** Absent if the machine has no node, or the cluster has no Kubernetes endpoint. */
  readonly node: MachineNode | undefined;
  /** The check of the next destructive call: leaving etcd, or the reset. */
  readonly check: FinalCheck;
  readonly hasChecks?: boolean;
  /** It may not return after its reset, and its provider does not need it to. */
  readonly mayStayAway?: boolean;
  /** The machine has no budget slot yet. */
  readonly isQueued?: boolean;
  /** For a control plane that is about to leave etcd, while its removal can be canceled. */
  readonly workersBehind?: WorkersBehind | undefined;
  /** The disks that a user has asked to wipe too. */
  readonly dataDisks?: readonly DataDisk[];
}

/** The etcd membership of a control plane that is being removed. */
export interface EtcdMembership {
  readonly cluster: string;
  /** The control planes that have a rollout slot. One may be assigned while etcd is queried. */
  readonly findAway: () => Promise<readonly string[]>;
  /** The etcd member ID, or 0 if the machine never reported it. */
  readonly memberId: bigint;
  readonly nodename: string;
  readonly addresses: readonly string[];
  /** The other connected control planes. */
  readonly peers: readonly TalosTarget[];
  /** The member IDs of the other control planes; 0 where unknown. */
  readonly otherMemberIds: readonly bigint[];
}

/** One action of a removal. */
export type RemovalAction =
  | { readonly kind: "uncordon"; readonly node: MachineNode }
  | LeaveEtcd
  | {
    readonly kind: "reset";
    readonly target: TalosTarget;
    readonly etcd?: EtcdMembership | undefined;
    readonly powersOff?: boolean;
    readonly dataDisks?: readonly DataDisk[];
  }
  /** Checks that a machine in maintenance mode has not just received a configuration. */
  | { readonly kind: "check"; readonly target: TalosTarget }
  | { readonly kind: "removeNode"; readonly node: MachineNode };

/** Removes a member from etcd. */
export interface LeaveEtcd {
  readonly kind: "leaveEtcd";
  /** The machine itself, if it is reachable. Leaving by itself disrupts etcd least. */
  readonly target: TalosTarget | undefined;
  readonly etcd: EtcdMembership;
  /** Only checks that the member could leave. */
  readonly isDryRun?: boolean;
}

/** Reads the inputs of a removal. */
export async function gatherRemovalFacts(
  machine: Resource<typeof ClusterMachine>,
  { current, boot, target, isConnected }: {
    readonly isConnected: boolean;
    readonly target: TalosTarget | undefined;
    readonly current: Resource<typeof ClusterMachineConfigStatus> | undefined;
    readonly boot: string;
  },
  reader: ReaderOf<typeof REMOVAL_INPUTS>,
  { ports, signal }: Omit<FinalCheckContext, "reader">,
): Promise<RemovalFacts> {
  const { labels } = machine.metadata;
  const clusterId = labels[LABEL_CLUSTER] ?? "";
  const inputs = await readInputs(REMOVAL_INPUTS, machine, reader);
  const { restoreCheck, forced, cluster, set, session, identity, hasChecks, request } = inputs;
  const setNode = forced && await reader.find(MachineSetNode, machine.metadata.id);
  const isForced = isReleased(forced, setNode, machine);
  const isClusterLeaving = cluster?.metadata.phase === "tearingDown" ||
    LABEL_CONTROL_PLANE_ROLE in labels && set?.metadata.phase === "tearingDown";
  const step = current?.spec.removal?.step ?? RemovalStep.NONE;
  // Once the last control planes are being reset, no API server remains to delete their Nodes.
  const isApiLost = LABEL_CONTROL_PLANE_ROLE in labels &&
    (step === RemovalStep.RESET || step === RemovalStep.NODE) &&
    await isEmptied(labels[LABEL_MACHINE_SET] ?? "", reader);
  const node = isApiLost ? undefined : await findMachineNode(machine, reader);
  const membership = LABEL_CONTROL_PLANE_ROLE in labels && !isClusterLeaving
    ? await findMembership(clusterId, identity, machine, reader)
    : NO_ETCD;
  const intent = nextIntent(current?.spec.removal, {
    // Without its Machine, nothing can drain or wipe it.
    isForced: isForced || target === undefined,
    isClusterLeaving,
    node,
    ...membership,
  });
  // A dead member must leave etcd all the same. Its wipe is checked when it is back.
  const isLost = inputs.rejoinFault === "lost" && isConnected && !isForced;
  const rejoin = isLost ? RemovalReason.MachineCannotRejoin(machine.metadata.id) : undefined;
  const isClusterDetached = cluster === undefined
    ? current?.spec.importCheck !== undefined
    : isDetaching(cluster.metadata);
  return {
    check: step > RemovalStep.RESET
      ? UNCHECKED
      : await checkRemoval(machine, node, { ...intent, rejoin }, { ports, reader, signal }),
    hasChecks,
    isQueued: (await reader.find(MachineDisruption, machine.metadata.id))?.spec.step ===
      DisruptionStep.QUEUED,
    workersBehind:
      membership.etcd && step <= RemovalStep.ETCD && machine.metadata.phase === "running"
        ? await findWorkersBehind(machine.metadata, reader, ports.clock.nowMs())
        : undefined,
    ...momentOf(ports.clock),
    isObserved: inputs.isObserved,
    mayStayAway: inputs.rejoinFault === "provided",
    isForced,
    isDetached: isClusterDetached || isUnlisted(restoreCheck?.spec, machine.metadata),
    mayBeConfigured: cluster !== undefined && current?.spec.importCheck === undefined &&
      (current?.spec.removal !== undefined || mayBeMember(restoreCheck?.spec) ||
        restoreCheck === undefined && identity !== undefined),
    isClusterLeaving,
    isAuthenticated: session?.spec.connected === true && LABEL_CLUSTER in session.metadata.labels &&
      session.spec.boot === boot,
    sessionError: session?.spec.lastError ?? "",
    ...membership,
    node,
    dataDisks: request && isRequestFor(machine, request) ? request.spec.dataDisks : [],
  };
}

/** The final check. Until its point of no return, a removal is also held by a cancellation that the state lacks. */
async function checkRemoval(
  machine: Resource<typeof ClusterMachine>,
  node: MachineNode | undefined,
  intent: Intent,
  context: Omit<FinalCheckContext, "reader"> & { readonly reader: ReaderOf<typeof REMOVAL_INPUTS> },
): Promise<FinalCheck> {
  const { ports: { kubernetes, clock }, reader, signal } = context;
  const check = await runFinalCheck(machine, intent, context);
  const isFinal = machine.metadata.phase !== "running" || intent.operation === "release" ||
    intent.operation === "deleteCluster";
  if (check.refusal !== undefined || isFinal) return check;
  const pending = await reader.find(PendingRemoval, machine.metadata.id);
  const reading = { ...momentOf(clock), kubernetes, signal };
  const refusal = await findLostCancellation(pending, node, reading);
  return { ...check, refusal };
}

/** The row of the guard table for the next call. A machine that has accepted a reset is drained. */
function nextIntent(
  progress: MachineRemoval | undefined,
  { isForced, isClusterLeaving, etcd, node }: Pick<
    RemovalFacts,
    "isForced" | "isClusterLeaving" | "etcd" | "node"
  >,
): Intent {
  const { step = RemovalStep.NONE, resetAt } = progress ?? {};
  const next = etcd !== undefined && step < RemovalStep.RESET ? "leaveEtcd" : "wipe";
  return {
    operation: isClusterLeaving ? "deleteCluster" : isForced ? "release" : next,
    purpose: DisruptionPurpose.REMOVAL,
    operationId: node === undefined || resetAt !== undefined ? undefined : REMOVAL_ID,
  };
}

const NO_ETCD = { etcd: undefined };

async function findMembership(
  cluster: string,
  identity: Resource<typeof ClusterMachineIdentity> | undefined,
  { metadata: { id, labels } }: Resource<typeof ClusterMachine>,
  reader: ReaderOf<typeof REMOVAL_INPUTS>,
): Promise<Pick<RemovalFacts, "etcd" | "starter">> {
  const status = await reader.find(ClusterBootstrapStatus, cluster);
  if (status === undefined) return NO_ETCD;
  const planes = await reader.list(ClusterMachine, {
    labels: { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" },
  });
  const staying = await Promise.all(planes.map(({ metadata }) => isStaying(metadata.id, reader)));
  if (!staying.includes(true) && await isEmptied(labels[LABEL_MACHINE_SET] ?? "", reader)) {
    return NO_ETCD;
  }
  if (!status.spec.bootstrapped) {
    const [chosen] = status.spec.etcdMachines;
    return {
      ...NO_ETCD,
      starter: planes.find(({ metadata }) => metadata.id === chosen)?.metadata.id,
    };
  }
  const others = planes.filter(({ metadata }) => metadata.id !== id);
  const peers = await listConnected(others, reader);
  const otherMemberIds = await Promise.all(
    others.map(async ({ metadata }) =>
      (await reader.find(ClusterMachineIdentity, metadata.id))?.spec.etcdMemberId ?? 0n
    ),
  );
  // A machine that joined after the server's backup may have this one's former name and address.
  const unknown = (await reader.find(RestoreCheck, cluster))?.spec.etcdMembers?.unknown ?? [];
  const etcd: EtcdMembership = {
    cluster,
    findAway: () => listActiveSlots(labels, reader),
    memberId: identity?.spec.etcdMemberId ?? 0n,
    nodename: identity?.spec.nodename ?? "",
    addresses: identity?.spec.nodeIps ?? [],
    peers,
    otherMemberIds: [...otherMemberIds, ...unknown.map((hex) => BigInt(`0x${hex}`))],
  };
  return { etcd };
}

/** Whether the machine set is scaled to zero, which means that its user has given up etcd. */
async function isEmptied(
  id: string,
  reader: ReaderOf<typeof REMOVAL_INPUTS>,
): Promise<boolean> {
  const set = await reader.find(MachineSet, id);
  // Concurrent deletions can each pass the rule that keeps the last control plane.
  const cluster = await reader.find(Cluster, set?.metadata.labels[LABEL_CLUSTER] ?? "");
  const policy = await reader.find(RiskPolicy, RISK_POLICY_ID);
  if (cluster?.metadata.phase === "running" && isProtected(cluster.metadata, policy)) return false;
  if (set !== undefined && sizeOf(set) > 0) return false;
  const nodes = await reader.list(MachineSetNode, { labels: { [LABEL_MACHINE_SET]: id } });
  return nodes.every(({ metadata }) => metadata.phase !== "running");
}
