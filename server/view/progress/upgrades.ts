// SPDX-License-Identifier: AGPL-3.0-or-later

/** The progress of Talos and Kubernetes upgrades. @module */

import { create } from "@bufbuild/protobuf";
import { oneLine } from "../../../lib/base/words.ts";
import { instantMs, type LiveView, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { MachineDisruptionSpec_Step as DisruptionStep } from "../../../proto/gen/batuta/disruption_pb.ts";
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
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { withNames } from "../../../resources/cluster/upgrade_summary.ts";
import {
  componentsOfStep,
  desiredVersion,
  hasBegun,
  KubernetesRollout,
  KubernetesUpgradeStatus,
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
import { describeVersionChange } from "./changes.ts";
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
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";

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

const LOCKED: Position = { state: "skipped", step: 0, text: "locked" };
const JOINING: Position = { state: "skipped", step: 0, text: "being installed" };

function talosPosition(
  { cluster, view }: ProgressFacts,
  { metadata, spec }: Resource<typeof MachineUpgrade>,
): Position {
  const version = cluster.spec.talosVersion;
  const { standing, step, failure, error, target } = spec;
  if (standing === UpgradeState.LOCKED) return LOCKED;
  if (standing === UpgradeState.NEW) return JOINING;
  if (!isPending(spec, version)) return { ...DONE, sinceMs: instantMs(spec.since) };
  const at = {
    step: TALOS_POSITIONS[step],
    text: describeUpgrade(spec),
    sinceMs: instantMs(spec.since),
  };
  if (target?.version === version && (failure || error)) {
    // A failure is detected after the reboot. An image is pulled before the first stored step.
    const isPulling = step === Step.NONE && standing === UpgradeState.DUE;
    return {
      ...at,
      state: "failed",
      step: failure ? TALOS_POSITIONS[Step.RECOVER] : isPulling ? 1 : at.step,
    };
  }
  if (step === Step.NONE) return { state: "waiting", step: 0 };
  // A machine that has its rollout slot may still wait for the disruption budget.
  const disruption = view(MachineDisruption).get(metadata.id)?.spec;
  if (at.step === 0 && disruption?.step === DisruptionStep.QUEUED) {
    return { state: "waiting", step: 0, text: disruption.reason };
  }
  const isBack = at.step === TALOS_POSITIONS[Step.RECOVER];
  return { ...at, state: "active", phase: isBack ? "verifying" : "applying" };
}

/** A change of the Talos version, the system extensions or the kernel arguments. */
export function talosOperation(facts: ProgressFacts): OperationDraft | undefined {
  const { cluster, cluster: { metadata: { id }, spec: { talosVersion } }, view } = facts;
  const status = view(TalosUpgradeStatus).get(id);
  if (status === undefined || !isTalosUpgrading(cluster, status)) return undefined;
  const machines = [...view(MachineUpgrade)].map(([, upgrade]) =>
    machineAt(facts, upgrade, talosPosition(facts, upgrade))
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
    startedMs: taskStartMs(view, "talosUpgrade") || writtenMs(cluster.metadata),
    detail: isIdle ? status.spec.step : "",
    changes: status.spec.phase === TalosPhase.UpdatingMachineSchematics
      ? []
      : describeVersionChange(facts, "talosVersion"),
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
  rollout: KubernetesRolloutSpec,
  order: typeof COMPONENT_STEPS,
  member: Resource<typeof ClusterMachineStatus>,
): Position {
  const { id } = member.metadata;
  const { step, target, error, reason, isReverting } = rollout;
  if (step?.machine === id) {
    return {
      state: error ? "failed" : "active",
      phase: error ? "failed" : step.appliedMs > 0 ? "verifying" : "applying",
      step: 1 + order.findIndex(({ components }) => components.includes(step.component)),
      text: error || [componentsOfStep(step).join(", "), reason].filter(Boolean).join(": "),
      sinceMs: step.appliedMs,
    };
  }
  const next = order.findIndex(({ isForControlPlanes, components }) =>
    (isControlPlane(member) || !isForControlPlanes) &&
    components.some((component) => desiredVersion(rollout, component, id) !== target)
  );
  if (next < 0) return DONE;
  return { state: "waiting", step: isReverting || hasBegun(rollout) ? 1 + next : 0 };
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
  const order = rollout.isReverting ? COMPONENT_STEPS.toReversed() : COMPONENT_STEPS;
  const machines = [...view(ClusterMachineStatus)].map(([machine, member]) => {
    const position = kubernetesPosition(rollout, order, member);
    const isSkipped = position.state === "waiting" && !isControlPlane(member) &&
      machineLockOf(view(MachineSetNode).get(machine)?.metadata) !== undefined;
    return machineAt(facts, member, isSkipped ? LOCKED : position);
  });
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
    steps: [PRE_CHECKS, ...order, MANIFESTS],
    machines,
    startedMs: taskStartMs(view, "kubernetesUpgrade") || writtenMs(cluster.metadata),
    detail: rollout.step || rollout.error
      ? ""
      : [rollout.activity, rollout.reason].filter(Boolean).join(": "),
    isQueued,
    changes: describeVersionChange(facts, "kubernetesVersion"),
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
