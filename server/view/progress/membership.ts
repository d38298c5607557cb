// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of machines that join or leave a cluster: creation, scaling and deletion. @module */

import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { isDetaching, isImporting } from "../../../resources/cluster/adoption.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { surplusOf } from "../../../resources/cluster/set_allocation.ts";
import {
  ANNOTATION_ETCD_HEALTH,
  ANNOTATION_WAS_READY,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import {
  DONE,
  isControlPlane,
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  stepsOf,
  summarize,
  taskStartMs,
} from "./operation.ts";
import { counted } from "../preview/context.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";

type Member = Resource<typeof ClusterMachineStatus>;
type Node = Resource<typeof MachineSetNode>;

const [INSTALLING, BOOTING, ETCD, KUBERNETES] = [0, 1, 2, 3];
const JOIN_STEPS = [
  { label: "Installing" },
  { label: "Booting" },
  { label: "etcd", isForControlPlanes: true },
  { label: "Kubernetes" },
  { label: "Ready" },
];

/** Machines that are added less than this far apart belong to one request. */
const REQUEST_GAP_MS = 2_000;

/** Whether the etcd member of a control plane is healthy. */
export function hasHealthyEtcd({ metadata }: Member): boolean {
  return metadata.annotations[ANNOTATION_ETCD_HEALTH] === "healthy";
}

function createdMs({ metadata }: Node): number {
  return instantMs(metadata.created);
}

function joinPosition(
  member: Member | undefined,
  isBootstrapped: boolean,
  isAway: boolean,
): Position {
  const at = (step: number, text: string): Position => ({ state: "active", step, text });
  if (member?.spec.ready) return DONE;
  if (member === undefined || [Stage.UNKNOWN, Stage.CONFIGURING].includes(member.spec.stage)) {
    return at(INSTALLING, "applying the configuration");
  }
  const { stage } = member.spec;
  // An installation ends in a reboot, whose event can be lost.
  if (stage === Stage.INSTALLING && !isAway) return at(INSTALLING, "writing Talos to the disk");
  if (stage !== Stage.BOOTING && stage !== Stage.RUNNING) {
    return at(BOOTING, "starting the installed system");
  }
  // Up to Talos 1.14, a control plane stays in the stage "booting" until its etcd member runs.
  if (isControlPlane(member) && !hasHealthyEtcd(member)) {
    return at(ETCD, isBootstrapped ? "starting the member" : "waiting for the bootstrap");
  }
  if (stage === Stage.BOOTING && !isControlPlane(member)) {
    return at(BOOTING, isBootstrapped ? "starting services" : "waiting for the control plane");
  }
  return at(KUBERNETES, "waiting for the node to become ready");
}

/**
 * The machines that were added with or after the first that has never been ready. They include the
 * ready machines of the same request, so that the count does not depend on when a page was opened.
 */
function listJoining(nodes: readonly Node[], isNew: (node: Node) => boolean): Node[] {
  const sorted = nodes.toSorted((a, b) => createdMs(a) - createdMs(b));
  const times = sorted.map(createdMs);
  let first = sorted.findIndex(isNew);
  if (first < 0) return [];
  while (first > 0 && (times[first] ?? 0) - (times[first - 1] ?? 0) < REQUEST_GAP_MS) first--;
  return sorted.slice(first);
}

/** The machines that sets lack. The cluster's status would still have the size before a scale-down. */
function countMissing({ view }: ProgressFacts, nodes: readonly Node[]): number {
  const bySet = Map.groupBy(
    nodes.map(({ metadata }) => metadata),
    ({ labels }) => labels[LABEL_MACHINE_SET],
  );
  return [...view(MachineSet)].filter(([, { metadata }]) => metadata.phase === "running")
    .map(([id, set]) => -surplusOf(set, bySet.get(id) ?? []))
    .reduce((sum, lacking) => lacking > 0 && isFinite(lacking) ? sum + lacking : sum, 0);
}

/** The creation of the cluster, or the addition of machines. */
export function joinOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster: { metadata }, view } = facts;
  if (metadata.phase !== "running" || isImporting(metadata)) return undefined;
  const members = view(ClusterMachineStatus);
  const isNew = ({ metadata: { id } }: Node): boolean =>
    !members.get(id)?.spec.ready &&
    !(ANNOTATION_WAS_READY in (members.get(id)?.metadata.annotations ?? {}));
  const all = [...view(MachineSetNode).values()].filter((one) => one.metadata.phase === "running");
  const missing = countMissing(facts, all);
  const nodes = listJoining(all, isNew);
  if (nodes.length + missing === 0) return undefined;
  const isBootstrapped = view(ClusterBootstrapStatus).get(metadata.id)?.spec.bootstrapped === true;
  const machines = nodes.map((node) =>
    machineAt(facts, node, {
      ...joinPosition(
        members.get(node.metadata.id),
        isBootstrapped,
        facts.rows.get(node.metadata.id)?.stage === "disconnected",
      ),
      sinceMs: createdMs(node),
    })
  );
  const isCreation = !isBootstrapped || nodes.length === all.length;
  return {
    kind: "join",
    title: isCreation ? "Creating the cluster" : "Adding machines",
    summary: summarize(machines, "ready", missing),
    steps: JOIN_STEPS,
    machines,
    missing,
    startedMs: isCreation ? instantMs(metadata.created) : nodes[0] ? createdMs(nodes[0]) : 0,
    detail: missing > 0 ? `waiting for ${counted({ length: missing }, "more machine")}` : "",
  };
}

const REMOVAL_STEPS = [
  { label: "Draining" },
  { label: "Leaving etcd", isForControlPlanes: true },
  { label: "Wiping" },
  { label: "Removed" },
];
const DELETION_STEPS = stepsOf("Preparing", "Wiping", "Deleted");

/** For each stored step, its index in a removal and in a deletion. The stored wait describes it. */
const REMOVAL_POSITIONS = new Map<RemovalStep, readonly [number, number]>([
  [RemovalStep.CORDON, [0, 0]],
  [RemovalStep.DRAIN, [0, 0]],
  [RemovalStep.ETCD, [1, 0]],
  [RemovalStep.RESET, [2, 1]],
  [RemovalStep.NODE, [3, 2]],
  [RemovalStep.END, [3, 2]],
]);

function leavePosition(member: Member, isDeletion: boolean): Position {
  const step = REMOVAL_POSITIONS.get(member.spec.removalStep)?.[Number(isDeletion)];
  return step === undefined ? { state: "waiting", step: 0 } : { state: "active", step };
}

/** The deletion of the cluster, or the removal of machines. A removed machine is not listed. */
export function leaveOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster: { metadata }, view } = facts;
  const isDeletion = metadata.phase === "tearingDown";
  const machines = [...view(ClusterMachineStatus)].flatMap(([id, member]) => {
    const node = view(MachineSetNode).get(id)?.metadata;
    if (!isDeletion && staysInCluster(member) && node?.phase !== "tearingDown") return [];
    return machineAt(facts, member, {
      ...leavePosition(member, isDeletion),
      sinceMs: node?.phase === "tearingDown" ? writtenMs(node) : 0,
    });
  });
  if (machines.length === 0 && !isDeletion) return undefined;
  const summary = `${counted(machines)} remaining`;
  if (!isDeletion) {
    const startedMs = machines.reduce((ms, { sinceMs }) => Math.min(ms, sinceMs || ms), Infinity);
    return {
      kind: "leave",
      title: "Removing machines",
      summary,
      steps: REMOVAL_STEPS,
      machines,
      startedMs: isFinite(startedMs) ? startedMs : 0,
    };
  }
  const startedMs = taskStartMs(view, "destroy") || writtenMs(metadata);
  const deletion = { kind: "leave", summary, machines, startedMs } as const;
  return isDetaching(metadata)
    ? {
      ...deletion,
      title: "Detaching the cluster",
      steps: stepsOf("Releasing machines", "Detached"),
      machines: machines.map((one) => ({
        ...one,
        state: "active",
        phase: "applying",
        step: 0,
        text: "keeps running",
      })),
    }
    : { ...deletion, title: "Deleting the cluster", steps: DELETION_STEPS };
}
