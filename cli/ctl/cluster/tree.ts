// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster as a tree of its sets and machines, with the reasons under each part that is not ready. @module */

import type { LiveView, Resource, ResourceType } from "../../../cosi/resource.ts";
import {
  type RolloutBlocker,
  RolloutBlocker_Kind as Blocker,
} from "../../../proto/gen/batuta/rollout_status_pb.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ControlPlaneStatusSpec_Condition_Status as Condition,
  type Machines,
  MachineSetPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine_status.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_status.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane_status.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { MachineSetStatus } from "../../../resources/cluster/machine_set_status.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/kubernetes_upgrade_status.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_TAINTED,
} from "../../../resources/labels.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { isInformative, isReady, stageOf } from "../../../resources/machine/machine_state.ts";
import { MachineStatus } from "../../../resources/machine/machine_status.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { compareNames, oneLine, wordsOf } from "../../../base/words.ts";

type Member = Resource<typeof ClusterMachineStatus>;

interface Branch {
  readonly text: string;
  readonly reasons: readonly string[];
  readonly parts: readonly Branch[];
}

/** The resource types in the tree that are selected by their cluster label. */
export const LABELLED: readonly ResourceType[] = [
  MachineSetStatus,
  ControlPlaneStatus,
  MachineSetNode,
  ClusterMachineStatus,
  MachineStatus,
  MachineUpgrade,
  KubernetesUpgradeStatus,
];

/** The errors in the machine's status. */
export function reasonsOfMember({ metadata, spec }: Member): string[] {
  return distinct([spec.lastConfigError, metadata.annotations[ANNOTATION_NOT_READY_REASON]]);
}

/** Whether the cluster is ready and every machine is ready with an up-to-date configuration. */
export function isSettled(view: LiveView, cluster: string): boolean {
  return view(ClusterStatus).get(cluster)?.spec.ready === true &&
    view(MachineSetNode).keys().every((id) => isUpToDate(view(ClusterMachineStatus).get(id)));
}

/** Whether a machine is ready and has its current configuration. */
export function isUpToDate(member: Member | undefined): boolean {
  return member !== undefined && isReady(member) && member.spec.configUpToDate;
}

/** The lines of the tree; `isBrief` leaves out the machines that are ready and up to date. */
export function renderCluster(
  view: LiveView,
  cluster: string,
  { isBrief, blockers }: {
    readonly isBrief: boolean;
    readonly blockers: readonly RolloutBlocker[];
  },
): string[] {
  const blocked = new Set(blockers.map(({ id }) => id));
  const status = view(ClusterStatus).get(cluster);
  if (status === undefined) {
    return [`cluster ${cluster}: ${view(Cluster).has(cluster) ? "no status yet" : "removed"}`];
  }
  const waits = Map.groupBy(
    view(ControllerWait).values().map(({ spec }) => spec).filter(isInformative),
    ({ itemId }) => itemId,
  );
  const waitsOf = (id: string, of?: ResourceType): string[] => {
    const own = (waits.get(id) ?? []).filter(({ itemType }) => !of || itemType === of.type);
    const specific = own.filter(({ code }) => !findReason(code)?.isSummary);
    return (specific.length > 0 ? specific : own).map(({ reason }) => reason);
  };
  // A MachineSetNode exists before the machine's status does, and the status remains until the
  // machine has left. So both are listed.
  const machines = Map.groupBy(
    new Map<string, Resource<ResourceType>>([
      ...view(MachineSetNode),
      ...view(ClusterMachineStatus),
    ]).values(),
    ({ metadata }) => metadata.labels[LABEL_MACHINE_SET],
  );
  const rank = ({ metadata }: Resource<typeof MachineSetStatus>): string =>
    `${LABEL_CONTROL_PLANE_ROLE in metadata.labels ? 0 : 1} ${metadata.id}`;
  const sets = [...view(MachineSetStatus).values()].sort((a, b) => compareNames(rank(a), rank(b)))
    .map(({ metadata: { id }, spec }) => {
      const conditions = view(ControlPlaneStatus).get(id)?.spec.conditions ?? [];
      return branch(
        `set ${id}: ${summary(MachineSetPhase[spec.phase], spec)}`,
        [
          spec.error,
          ...conditions.filter(({ status }) => status !== Condition.Ready).map(({ reason }) =>
            reason
          ),
          ...waitsOf(id, MachineSet),
        ],
        (machines.get(id) ?? []).map(({ metadata }) => metadata.id)
          .filter((machine) =>
            !isBrief || blocked.has(machine) || !isUpToDate(view(ClusterMachineStatus).get(machine))
          )
          .map((machine) => machineBranch(view, machine, waitsOf(machine), blocked.has(machine)))
          .sort((a, b) => compareNames(a.text, b.text)),
      );
    });
  const { spec, metadata } = status;
  const upgrade = view(KubernetesUpgradeStatus).get(cluster);
  return draw(
    branch(
      `cluster ${cluster}: ${
        summary(Phase[spec.phase], spec)
      } (Talos ${spec.talosVersion}, Kubernetes ${spec.kubernetesVersion})`,
      [
        LABEL_TAINTED in metadata.labels && "break-glass credentials have been issued",
        !spec.kubernetesAPIReady && "the Kubernetes API is not ready",
        ...waitsOf(cluster, Cluster),
        manifestStepOf(upgrade) !== "none" && upgrade?.spec.status,
        ...blockers.filter(({ kind }) => kind === Blocker.MANIFESTS).map(({ message }) => message),
      ],
      sets,
    ),
    (text) => withHostNames(text, (id) => view(MachineStatus).get(id)?.spec.network?.hostname),
  );
}

function machineBranch(
  view: LiveView,
  id: string,
  waits: readonly string[],
  isBlocked: boolean,
): Branch {
  const member = view(ClusterMachineStatus).get(id);
  const status = view(MachineStatus).get(id);
  const hostname = status?.spec.network?.hostname;
  const name = hostname ? `${hostname} (${id})` : id;
  if (member === undefined) return branch(`${name}: not in the cluster yet`, waits);
  const pending = member.spec.configUpToDate ? "" : ", configuration pending";
  const stage = stageOf({ status, member, upgrade: view(MachineUpgrade).get(id) });
  const isIdle = !isBlocked && isUpToDate(member) && stage !== "upgrading";
  return branch(
    `${name}: ${stage}${pending}`,
    isIdle ? [] : [...reasonsOfMember(member), ...waits],
  );
}

function summary(
  phase: string | undefined,
  { ready, machines }: { readonly ready: boolean; readonly machines?: Machines | undefined },
): string {
  const { healthy = 0, total = 0, requested = 0 } = machines ?? {};
  return `${wordsOf(phase)}, ${ready ? "ready" : "not ready"}, ${healthy}/${
    Math.max(total, requested)
  } healthy`;
}

type Reasons = readonly (string | false | undefined)[];

function branch(text: string, reasons: Reasons, parts: readonly Branch[] = []): Branch {
  return { text, reasons: distinct(reasons), parts };
}

/** Drops messages that are part of a longer message. */
function distinct(reasons: Reasons): string[] {
  const all = [...new Set(reasons.flatMap((reason) => reason || []))];
  return all.filter((reason) => !all.some((other) => other !== reason && other.includes(reason)));
}

function draw({ text, reasons, parts }: Branch, named: (text: string) => string): string[] {
  const children = [
    ...reasons.map((reason) => [`! ${oneLine(named(reason))}`]),
    ...parts.map((part) => draw(part, named)),
  ];
  return [
    oneLine(text),
    ...children.flatMap((lines, index) => {
      const [first, rest] = index === children.length - 1 ? ["└─ ", "   "] : ["├─ ", "│  "];
      return lines.map((line, at) => `${at === 0 ? first : rest}${line}`);
    }),
  ];
}
