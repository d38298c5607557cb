// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the state of a cluster's machines that a Kubernetes upgrade depends on. @module */

import { isDeepStrictEqual } from "node:util";
import {
  type FactsOf,
  lookup,
  many,
  one,
  parent,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import type {
  ObservedCluster,
  UnobservedCluster,
} from "../../../adapters/kubernetes/cluster_watches.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import {
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_NODE_NAME,
} from "../../../resources/labels.ts";
import { SlotWait } from "../../../proto/gen/batuta/rollout_pb.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { parseDocuments } from "../../../talos/config/documents.ts";
import {
  type Component,
  COMPONENTS,
  settingsOf,
} from "../../../talos/config/kubernetes_components.ts";
import type { Finding } from "../../safety/evidence/checks.ts";
import { type DownCause, whyDown } from "../../safety/evidence/why_down.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { desiredComponents } from "./desired_versions.ts";
import { listExternalVersions } from "../../safety/config_risk/external_upgrade.ts";
import { failedChecksOf } from "../../rollout/observer/verdict.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** A Kubernetes component as the cluster's API reports it. */
export interface Running {
  readonly version: string;
  readonly isReady: boolean;
  readonly lacksCni?: boolean;
}

/** The state of one machine in a Kubernetes upgrade. */
export interface Member {
  readonly id: string;
  /** The node name, or else the machine ID. */
  readonly name: string;
  readonly isControlPlane: boolean;
  /** Why the machine cannot get a new configuration now. */
  readonly absence: "leaving" | "locked" | "offline" | undefined;
  /** A new failure counts like one that has lasted. */
  readonly downCause?: DownCause | undefined;
  /** The configuration with its desired versions has been applied. */
  readonly hasConfig: boolean;
  /** The machine has not passed the health gate since its last configuration change. */
  readonly isSettling: boolean;
  /** When the status of its configuration last changed. */
  readonly changedMs: number;
  readonly configError: string;
  /** A changed machine has failed, so its set assigns no rollout slot. */
  readonly isSetStopped?: boolean;
  /** Why machines of its set wait for a rollout slot. */
  readonly queueReason: Reason | undefined;
  /** The components that its configuration disables. */
  readonly disabled: readonly string[];
  /** The components that another tool has upgraded, with their versions. */
  readonly externalVersions: readonly (readonly [Component, string])[];
  /** The running components by name. kube-proxy is never included. */
  readonly running: Readonly<Record<string, Running | undefined>>;
  /** The failed checks since its last change. Between their steps, all those of the control planes. */
  readonly findings: readonly Finding[];
}

const OF_MACHINE = {
  node: one(MachineSetNode),
  status: one(ClusterMachineStatus),
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  observation: one(MachineObservation),
  slots: parent(MachineSetSlots, LABEL_MACHINE_SET),
};

/** The inputs of {@linkcode readMembers}, which reads them only during an upgrade. */
export const MEMBER_INPUTS = {
  memberNodes: unread(many(MachineSetNode, LABEL_CLUSTER)),
  memberStatuses: unread(many(ClusterMachineStatus, LABEL_CLUSTER)),
  memberConfigs: unread(many(ClusterMachineConfigStatus, LABEL_CLUSTER)),
  memberRest: lookup(ClusterMachine, ClusterMachineConfig, MachineObservation, MachineSetSlots),
};

/** Reads the machines, control planes first. */
export async function readMembers(
  cluster: string,
  rollout: KubernetesRolloutSpec,
  seen: ObservedCluster | UnobservedCluster,
  reader: ReaderOf<typeof MEMBER_INPUTS>,
): Promise<Member[]> {
  const running = new Map<string, Record<string, Running>>();
  if ("nodes" in seen) {
    for (const kubelet of seen.nodes) running.set(kubelet.name, { kubelet });
    for (const pod of seen.pods) {
      running.set(pod.node, { ...running.get(pod.node), [pod.app]: pod });
    }
  }
  const machines = await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  const members = await Promise.all(machines.map(async (machine) => {
    const member = memberOf(machine, await readInputs(OF_MACHINE, machine, reader), rollout);
    return { ...member, running: running.get(member.name) ?? {} };
  }));
  return members.sort((a, b) => Number(b.isControlPlane) - Number(a.isControlPlane));
}

const DISABLED = new WeakMap<Uint8Array, Member["disabled"]>();

/** Every reconcile of an upgrade asks, and parsing a configuration costs more than all the rest. */
function listDisabled(config: Uint8Array): Member["disabled"] {
  return DISABLED.getOrInsertComputed(config, () => {
    const documents = parseDocuments(new TextDecoder().decode(config));
    return COMPONENTS.filter((each) => settingsOf(documents, each).isDisabled);
  });
}

function memberOf(
  { metadata: { id, labels } }: Resource<typeof ClusterMachine>,
  facts: FactsOf<typeof OF_MACHINE>,
  rollout: KubernetesRolloutSpec,
): Omit<Member, "running"> {
  const { status, config, applied, slots } = facts;
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;

  const isAnswered = applied?.spec.clusterMachineConfigVersion === String(config?.metadata.version);
  const configError = config?.spec.generationError ||
    (isAnswered ? applied.spec.lastConfigError : "");
  return {
    id,
    disabled: isControlPlane && config ? listDisabled(config.spec.data) : [],
    name: status?.metadata.labels[LABEL_NODE_NAME] ?? id,
    isControlPlane,
    absence: absenceOf(facts),
    downCause: status && whyDown(status.spec, Infinity),
    hasConfig: isAnswered && configError === "" && !applied?.spec.applyingSha256 &&
      isDeepStrictEqual(config?.spec.components, desiredComponents(rollout, id, isControlPlane)),
    isSettling: Boolean(applied?.spec.gate),
    configError,
    findings: failedChecksOf(facts.observation?.spec),
    externalVersions: listExternalVersions(applied?.spec),
    changedMs: applied === undefined ? 0 : writtenMs(applied.metadata),
    ...slots?.spec.wait === SlotWait.STOPPED && { isSetStopped: true },
    queueReason: slots?.spec.reason
      ? storedReason(slots.spec.reasonCode, slots.spec.reason, slots.spec.reasonSubjects)
      : undefined,
  };
}

function absenceOf({ node, status }: FactsOf<typeof OF_MACHINE>): Member["absence"] {
  if (node?.metadata.phase !== "running") return "leaving";
  if (machineLockOf(node.metadata) !== undefined) return "locked";
  return status?.metadata.labels[LABEL_CONNECTED] === undefined ? "offline" : undefined;
}

/** Whether the machine fails a check, or its node is unready for another reason than a missing CNI. */
export function isFailing({ running: { kubelet }, findings }: Member): boolean {
  if (findings.some(({ isInconclusive }) => !isInconclusive)) return true;
  return kubelet !== undefined && !kubelet.isReady && !kubelet.lacksCni;
}

/** Whether the machine has passed the health gate with its desired versions, and still works. */
export function hasPassed(member: Member): boolean {
  return member.hasConfig && !member.isSettling && !isFailing(member);
}
