// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster as a tree of its sets and machines, with the reasons under each part that is not ready. @module */

import { create } from "@bufbuild/protobuf";
import type { Metadata, Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type RolloutBlocker,
  RolloutBlocker_Kind as Blocker,
  type StatusNode,
  StatusNodeSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  ControlPlaneStatusSpec_Condition_Status as Condition,
  type Machines,
  MachineSetPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { describeVersions } from "../../../resources/cluster/running_versions.ts";
import { ControlPlaneStatus } from "../../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../../resources/cluster/machine_set_statuses.ts";
import { ClusterProbeStatus } from "../../../resources/config/config_verification.ts";
import { KubernetesUpgradeStatus } from "../../../resources/kubernetes/upgrade.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_SET,
  LABEL_TAINTED,
} from "../../../resources/labels.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import {
  isInformative,
  reasonsOfMember,
  stageOf,
} from "../../../resources/machine/machine_state.ts";
import { findReason } from "../../../resources/reasons/catalogue.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { compareNames, distinctMessages, listedNames, wordsOf } from "../../../lib/base/words.ts";
import { compareVersions } from "../../../lib/lang/version.ts";
import { machinesOf } from "./blockers.ts";
import type { ProgressFacts } from "./operation.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { lastingProblems } from "../explain/lasting.ts";

/** Builds the tree from the resources that the caller may read. */
export function statusTree(
  facts: ProgressFacts,
  state: StateView,
  blockers: readonly RolloutBlocker[],
): StatusNode {
  const { view, rows, cluster: { metadata: { id: cluster } } } = facts;
  const branch = (
    text: string,
    all: Parameters<typeof distinctMessages>[0],
    parts: StatusNode[] = [],
  ) => {
    const reasons = distinctMessages(all).map((one) =>
      withHostNames(one, (id) => rows.get(id)?.name)
    );
    return create(StatusNodeSchema, { text, reasons, parts });
  };
  const status = view(ClusterStatus).get(cluster);
  if (status === undefined) return branch(`cluster ${cluster}: no status yet`, []);
  const blocked = new Set(blockers.map(({ id }) => id));
  const machineBranch = ({ id }: Metadata): StatusNode => {
    const member = view(ClusterMachineStatus).get(id);
    const { name: hostname, stage = stageOf({ member }), cause, isDiagnosed } = rows.get(id) ?? {};
    const name = hostname ? `${hostname} (${id})` : id;
    if (member === undefined) return branch(`${name}: not in the cluster yet`, waitsOf(state, id));
    const pending = member.spec.configUpToDate ? "" : ", configuration pending";
    const lasting = lastingProblems(state, { id, cluster, flags: rows.get(id)?.flags })
      .map(({ message }) => message);
    const isIdle = !blocked.has(id) && stage === "ready" && cause?.severity !== "actionRequired" &&
      lasting.length === 0;
    const reported = member.metadata.annotations[ANNOTATION_NOT_READY_REASON];
    const reasons = isIdle ? [] : [...lasting, ...reasonsOfMember(member), ...waitsOf(state, id)]
      .map((text) => isDiagnosed && text === reported ? cause?.message : text);
    return { ...branch(`${name}: ${stage}${pending}`, reasons), id, stage, isIdle };
  };
  const machines = Map.groupBy(machinesOf(view), ({ labels }) => labels[LABEL_MACHINE_SET]);
  const rank = ({ metadata }: Resource<typeof MachineSetStatus>): string =>
    `${LABEL_CONTROL_PLANE_ROLE in metadata.labels ? 0 : 1} ${metadata.id}`;
  const sets = [...view(MachineSetStatus).values()].sort((a, b) => compareNames(rank(a), rank(b)))
    .map(({ metadata: { id }, spec }) => {
      const failed = view(ControlPlaneStatus).get(id)?.spec.conditions.filter(({ status }) =>
        status !== Condition.Ready
      ) ?? [];
      return branch(
        `set ${id}: ${summary(MachineSetPhase[spec.phase], spec)}`,
        [
          spec.error,
          ...failed.map(({ reason }) =>
            reason
          ),
          ...waitsOf(state, id, MachineSet),
        ],
        machines.get(id)?.map(machineBranch).sort((a, b) => compareNames(a.text, b.text)),
      );
    });
  const { spec, metadata } = status;
  const upgrade = view(KubernetesUpgradeStatus).get(cluster);
  const { talos, kubernetes } = describeVersions(spec, spec);
  const versions = `Talos ${talosOf(talos, facts, state)}, Kubernetes ${kubernetes}`;
  return branch(`cluster ${cluster}: ${summary(Phase[spec.phase], spec)} (${versions})`, [
    LABEL_TAINTED in metadata.labels && "break-glass credentials have been issued",
    !spec.kubernetesAPIReady && "the Kubernetes API is not ready",
    ...waitsOf(state, cluster, Cluster),
    ...view(ClusterProbeStatus).get(cluster)?.spec.untested.map(({ machine, causes }) =>
      `untested in the last change of ${machine}: ${listedNames(causes, 2)}`
    ) ?? [],
    manifestStepOf(upgrade) !== "none" && upgrade?.spec.status,
    ...blockers.filter(({ kind }) => kind === Blocker.MANIFESTS).map(({ message }) => message),
  ], sets);
}

/** The desired version, after those that the machines run if no upgrade will end the difference. */
function talosOf(
  desired: string,
  { rows, cluster: { metadata } }: ProgressFacts,
  state: StateView,
): string {
  const differs = rows.entries().some(([id, { flags }]) =>
    lastingProblems(state, { id, cluster: metadata.id, flags })
      .some(({ code }) => code === LastingReason.TalosVersionDiffers.code)
  );
  if (!differs) return desired;
  const running = new Set(
    rows.keys().map((id) => peekResource(state, MachineStatus, id)?.spec.talosVersion ?? "")
      .filter(Boolean).map((version) => version.replace(/^v/, "")),
  );
  return `${[...running].sort(compareVersions).join(" and ")} instead of ${desired}`;
}

function waitsOf(state: StateView, id: string, of?: ResourceType): string[] {
  const own = listResources(state, ControllerWait, { [LABEL_ITEM_ID]: id })
    .filter(({ spec }) => isInformative(spec) && (!of || spec.itemType === of.type));
  const specific = own.filter(({ spec }) => !findReason(spec.code)?.isSummary);
  return (specific.length > 0 ? specific : own).map(({ spec }) => spec.reason);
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
