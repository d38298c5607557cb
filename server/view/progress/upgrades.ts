// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of Talos and Kubernetes upgrades. @module */

import { create } from "@bufbuild/protobuf";
import { oneLine } from "../../../lib/base/words.ts";
import { instantMs, type LiveView, type Resource } from "../../../lib/cosi/resource.ts";
import type { KubernetesRolloutSpec } from "../../../proto/gen/batuta/kubernetes_upkeep_pb.ts";
import {
  type UpgradeProgress,
  UpgradeProgressSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import {
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import {
  KubernetesUpgradeStatusSpec_Phase as KubernetesPhase,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { withNames } from "../../../resources/cluster/upgrade_summary.ts";
import {
  componentsOfStep,
  desiredVersion,
  hasBegun,
  KubernetesRollout,
  KubernetesUpgradeStatus,
  machinesOfStep,
} from "../../../resources/kubernetes/upgrade.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import {
  describeUpgrade,
  isPending,
  MachineUpgrade,
} from "../../../resources/machine/machine_upgrade.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import {
  isReverting,
  isTalosUpgrading,
  TalosUpgradeStatus,
} from "../../../resources/talos/talos_version.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { isFailing } from "../../../resources/rollout/machine_rollouts.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  RolloutChange_Kind as Kind,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import {
  DONE,
  isControlPlane,
  machineAt,
  type OperationDraft,
  type Position,
  type ProgressFacts,
  stepsOf,
  summarize,
} from "./operation.ts";
import { describeRollouts, mergeRecords, positionOfRecord, rolloutsOfKind } from "./records.ts";

const TALOS_STEPS = stepsOf("Draining", "Installing", "Rebooting", "Health check", "Ready");

const TALOS_POSITIONS: Readonly<Record<Step, number>> = {
  [Step.NONE]: 0,
  [Step.INSPECT]: 0,
  [Step.DRAIN]: 0,
  [Step.PREPARE_ETCD]: 1,
  [Step.INSTALL]: 1,
  [Step.REBOOT]: 2,
  [Step.RETURN]: 2,
  [Step.RECOVER]: 3,
  [Step.RELEASE]: 3,
};

const JOINING: Position = { state: "skipped", step: 0, text: "being installed" };

function talosPosition(
  facts: ProgressFacts,
  { metadata: { id }, spec }: Resource<typeof MachineUpgrade>,
  record: MachineRollout | undefined,
): Position {
  if (spec.standing === UpgradeState.NEW) return JOINING;
  const text = describeUpgrade(spec);
  if (record === undefined) {
    // A machine has a record only once its image is known.
    if (!isPending(spec, facts.cluster.spec.talosVersion)) return DONE;
    return { state: spec.error || spec.failure ? "failed" : "waiting", step: 0, text };
  }
  if (record.phase === Phase.QUEUED) {
    const budget = spec.step === Step.NONE ? undefined : facts.view(MachineDisruption).get(id);
    return positionOfRecord(facts, id, record, { step: 0, text: budget?.spec.reason ?? "" });
  }
  // A failure is detected after the reboot. An image is pulled before the first stored step.
  const isPulling = spec.step === Step.NONE && spec.standing === UpgradeState.DUE;
  const isAfterReboot = isFailing(record) && spec.step === Step.NONE;
  const step = isAfterReboot ? Step.RECOVER : isPulling ? Step.INSTALL : spec.step;
  // The older upgrade call installs and reboots in one step.
  const isRebooting = step === Step.INSTALL &&
    facts.rows.get(id)?.cause?.code === MachineReason.MachineRebooting.code;
  return positionOfRecord(facts, id, record, {
    step: TALOS_POSITIONS[isRebooting ? Step.RETURN : step],
    text,
    failure: spec.failure || spec.error,
    sinceMs: instantMs(spec.since),
  });
}

/** A change of the Talos version, the system extensions or the kernel arguments. */
export function talosOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster, cluster: { metadata: { id }, spec: { talosVersion } }, view } = facts;
  const status = view(TalosUpgradeStatus).get(id);
  if (status === undefined || !isTalosUpgrading(cluster, status)) return undefined;
  const rollouts = rolloutsOfKind(facts, Kind.TALOS, Kind.IMAGE).filter(({ isOpen }) => isOpen);
  const records = mergeRecords(rollouts);
  const machines = [...view(MachineUpgrade)].map(([, upgrade]) =>
    machineAt(facts, upgrade, talosPosition(facts, upgrade, records.get(upgrade.metadata.id)))
  );
  const isIdle = machines.every(({ state }) => state !== "active" && state !== "failed");
  const isRollback = isReverting(talosVersion, status);
  return {
    kind: "talos",
    title: isRollback
      ? `Rolling Talos back to ${talosVersion}`
      : status.spec.phase === TalosPhase.UpdatingMachineSchematics
      ? "Updating the Talos image"
      : `Upgrading Talos to ${talosVersion}`,
    summary: summarize(machines, isRollback ? "rolled back" : "upgraded"),
    steps: TALOS_STEPS,
    machines,
    detail: isIdle ? status.spec.step : "",
    ...describeRollouts(facts, rollouts),
  };
}

/** The steps that change components, in the order of an upgrade. A rollback reverses them. */
const COMPONENT_STEPS = [
  { label: "API server", isForControlPlanes: true, components: ["kube-apiserver"] },
  {
    label: "Controllers",
    isForControlPlanes: true,
    components: ["kube-controller-manager", "kube-scheduler", "kube-proxy"],
  },
  { label: "Kubelet", isForControlPlanes: false, components: ["kubelet"] },
];

const PRE_CHECKS = { label: "Pre-checks" };
const MANIFESTS = { label: "Manifests", isForCluster: true };

function kubernetesPosition(
  facts: ProgressFacts,
  rollout: KubernetesRolloutSpec,
  member: Resource<typeof ClusterMachineStatus>,
  record: MachineRollout | undefined,
): Position {
  const { id } = member.metadata;
  if (record === undefined) return { state: "waiting", step: 0 };
  const { step, target, error, reason, isReverting } = rollout;
  const order = orderOf(rollout);
  if (step === undefined || !machinesOfStep(step).includes(id)) {
    const next = order.findIndex(({ isForControlPlanes, components }) =>
      (isControlPlane(member) || !isForControlPlanes) &&
      components.some((component) => desiredVersion(rollout, component, id) !== target)
    );
    const at = next < 0 ? order.length : 1 + next;
    return positionOfRecord(facts, id, record, { step: isReverting || hasBegun(rollout) ? at : 0 });
  }
  const at = 1 + order.findIndex(({ components }) => components.includes(step.component));
  // The upgrade itself checks that the components run the new version.
  const isOnlyMachine = step.furtherMachines.length === 0;
  if (error && (isOnlyMachine || isFailing(record))) {
    return { state: "failed", step: at, text: error };
  }
  const text = [componentsOfStep(step).join(", "), isOnlyMachine && reason].filter(Boolean).join(
    ": ",
  );
  return positionOfRecord(facts, id, record, { step: at, text });
}

function orderOf({ isReverting }: KubernetesRolloutSpec): typeof COMPONENT_STEPS {
  return isReverting ? COMPONENT_STEPS.toReversed() : COMPONENT_STEPS;
}

/** A change of the Kubernetes version. It waits for a Talos upgrade that has started before. */
export function kubernetesOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster, cluster: { metadata: { id }, spec: { kubernetesVersion } }, view } = facts;
  const status = view(KubernetesUpgradeStatus).get(id)?.spec;
  const stored = view(KubernetesRollout).get(id)?.spec;
  if (status === undefined || stored === undefined) return undefined;
  const isDone = status.phase === KubernetesPhase.Done;
  if (isDone && status.lastUpgradeVersion === kubernetesVersion) return undefined;
  const rollout = { ...stored, target: kubernetesVersion };
  const rollouts = rolloutsOfKind(facts, Kind.KUBERNETES).filter(({ change }) =>
    change.revision === kubernetesVersion
  );
  const records = mergeRecords(rollouts);
  const machines = [...view(ClusterMachineStatus)].map(([machine, member]) =>
    machineAt(facts, member, kubernetesPosition(facts, rollout, member, records.get(machine)))
  );
  const isQueued = !hasBegun(rollout) &&
    isTalosUpgrading(cluster, view(TalosUpgradeStatus).get(id));
  return {
    kind: "kubernetes",
    title: rollout.isReverting
      ? `Rolling Kubernetes back to ${kubernetesVersion}`
      : `Upgrading Kubernetes to ${kubernetesVersion}`,
    summary: isQueued
      ? "starts after the Talos upgrade"
      : summarize(machines, rollout.isReverting ? "rolled back" : "upgraded"),
    steps: [PRE_CHECKS, ...orderOf(rollout), MANIFESTS],
    machines,
    detail: rollout.step || rollout.error
      ? ""
      : [rollout.activity, rollout.reason].filter(Boolean).join(": "),
    isQueued,
    ...describeRollouts(facts, rollouts),
  };
}

/** A Kubernetes upgrade whose machines are done, and whose bootstrap manifests are not. */
export function manifestOperation({ cluster, view }: ProgressFacts): OperationDraft | undefined {
  const status = view(KubernetesUpgradeStatus).get(cluster.metadata.id);
  const step = manifestStepOf(status);
  if (status === undefined || step === "none") return undefined;
  return {
    kind: "manifests",
    title: `Upgrading Kubernetes to ${status.spec.lastUpgradeVersion}`,
    summary: step === "pending" ? "the last step waits for you" : "checking the last step",
    steps: [PRE_CHECKS, ...COMPONENT_STEPS, MANIFESTS],
    detail: status.spec.status.replace(/^./, (first) => first.toUpperCase()),
  };
}

/** The current step of the cluster's upgrade in one line, with node names instead of UUIDs. */
export function progressOf(view: LiveView, cluster: ProgressFacts["cluster"]): UpgradeProgress {
  const { metadata: { id }, spec: { talosVersion, kubernetesVersion } } = cluster;
  const progress = create(UpgradeProgressSchema, { talosVersion, kubernetesVersion });
  const line = (...parts: (string | undefined)[]): string =>
    oneLine(withNames(view, parts.filter(Boolean).join("; ")));
  const talos = view(TalosUpgradeStatus).get(id);
  if (talos !== undefined && isTalosUpgrading(cluster, talos)) {
    const { status, step, error, phase } = talos.spec;
    const text = `Talos: ${line(status, step) || "starting"}`;
    return { ...progress, text, error: phase === TalosPhase.Failed ? line(error) : "" };
  }
  const kubernetes = view(KubernetesUpgradeStatus).get(id)?.spec;
  const manifestStep = manifestStepOf(view(KubernetesUpgradeStatus).get(id));
  if (
    kubernetes !== undefined &&
    (kubernetes.phase !== KubernetesPhase.Done || manifestStep === "checking" ||
      kubernetes.lastUpgradeVersion !== kubernetesVersion)
  ) {
    const { status, step, error, phase } = kubernetes;
    const text = `Kubernetes: ${line(step, status) || "starting"}`;
    return { ...progress, text, error: phase === KubernetesPhase.Failed ? line(error) : "" };
  }
  const done = `cluster "${id}" is at Talos ${talosVersion} and Kubernetes ${kubernetesVersion}`;
  const text = line(done, talos?.spec.status, kubernetes?.status);
  return { ...progress, text, isDone: true, isComplete: manifestStep === "none" };
}
