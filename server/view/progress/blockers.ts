// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists what keeps a cluster from its desired state. @module */

import { MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { create } from "@bufbuild/protobuf";
import { redactParameters } from "../../../lib/base/redact.ts";
import { digestOfGroup } from "../../../controllers/shared/group_digest.ts";
import { failureOfGroup } from "../../../controllers/kubernetes/manifests/group_progress.ts";
import { WATCH_MS } from "../../../controllers/rollout/observer/phases.ts";
import { awaitingGate } from "../../../controllers/safety/guards/awaiting_gate.ts";
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";
import type { Runtime } from "../../../lib/cosi/engine/runtime.ts";
import type { ItemWait } from "../../../lib/cosi/engine/waits.ts";
import {
  instantMs,
  type LiveView,
  type Metadata,
  type Resource,
  type ResourceType,
} from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  type RolloutBlocker,
  RolloutBlocker_Kind as Kind,
  RolloutBlockerSchema,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  MachineSetAllocation,
  MachineSetSlots,
  MachineSetStatus,
} from "../../../resources/cluster/machine_set_statuses.ts";
import { allocationOf, sizeOf } from "../../../resources/cluster/set_allocation.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigPatch,
  ClusterMachineConfigStatus,
  MachineConfigGenOption,
} from "../../../resources/config/machine_config.ts";
import { ConfigSecret, selectSecrets } from "../../../resources/config/config_secret.ts";
import { ConfigVerificationSpec_Phase as Phase } from "../../../proto/gen/batuta/verification_pb.ts";
import { CniVerification } from "../../../resources/config/config_verification.ts";
import { KubernetesReason } from "../../../resources/reasons/kubernetes.ts";
import {
  isDryRun,
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
} from "../../../resources/kubernetes/manifests.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { isReady } from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import {
  ClusterSecretsRotationStatus,
  SecretRotation,
} from "../../../resources/rotation/rotation.ts";
import { MachineExtensions, SchematicConfiguration } from "../../../resources/talos/extensions.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import { MachineDisruptionSpec_Step as Step } from "../../../proto/gen/batuta/disruption_pb.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import {
  DeferredChangeSet,
  MachineReservation,
} from "../../../resources/cluster/deferred_changes.ts";
import { MachineObservationSpec_Phase as ObservedPhase } from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { progressOf } from "./upgrades.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";
import { isPlannedAbsence, staysInCluster } from "../../../resources/cluster/member_state.ts";

/** The stored state, and the work that the controllers have not stored yet. */
export interface RolloutSources {
  readonly state: StateView;
  readonly runtime: Pick<Runtime, "progressOf">;
}

interface Facts extends RolloutSources {
  readonly cluster: Resource<typeof Cluster>;
  /** The resources with the cluster's label. */
  readonly view: LiveView;
}

/** The outputs through which a write reaches the statuses that are read here, by their item. */
const DERIVED: Readonly<Record<"machine" | "set" | "cluster", readonly ResourceType[]>> = {
  machine: [
    ClusterMachine,
    ClusterMachineConfigPatch,
    MachineExtensions,
    SchematicConfiguration,
    MachineConfigGenOption,
    ConfigRollback,
    ClusterMachineConfig,
    MachineUpgrade,
    ClusterMachineStatus,
    MachineRolloutStatus,
  ],
  set: [MachineSetAllocation, MachineSetStatus],
  cluster: [
    SecretRotation,
    ClusterSecretsRotationStatus,
    KubernetesRollout,
    KubernetesUpgradeStatus,
    TalosUpgradeStatus,
    ClusterStatus,
    Rollout,
  ],
};

/**
 * The blockers of a cluster, failures first. Call it at the start of an event loop tick: by then,
 * every stored write has queued the items that depend on it.
 */
export function listBlockers(
  sources: RolloutSources,
  cluster: Resource<typeof Cluster>,
): RolloutBlocker[] {
  const facts = { ...sources, cluster, view: viewOf(sources.state, cluster.metadata.id) };
  return [
    ofConfigs,
    ofUpgrades,
    ofGates,
    ofCordons,
    ofHealthChecks,
    ofManifests,
    ofRotation,
    ofReadiness,
    ofSizes,
    ofDeferredChanges,
    ofDns,
    ofControllers,
  ]
    .flatMap((find) => find(facts))
    .sort((a, b) => Number(b.isFailure) - Number(a.isFailure));
}

/** The resources with a cluster's label, and the statuses with its name. */
export function viewOf(state: StateView, cluster: string): LiveView {
  const read = new Map<ResourceType, ReadonlyMap<string, Resource<ResourceType>>>();
  const list = (type: ResourceType) => {
    const named = type.writer === "controller" && peekResource(state, type, cluster);
    const all = [...listResources(state, type, { [LABEL_CLUSTER]: cluster })];
    if (named && !(LABEL_CLUSTER in named.metadata.labels)) all.push(named);
    return new Map(all.map((each) => [each.metadata.id, each]));
  };
  // The cast is safe: each map holds only resources of the type that is its key.
  return ((type: ResourceType) =>
    read.get(type) ?? read.set(type, list(type)).get(type)) as LiveView;
}

/** A MachineSetNode exists before the machine's status, which remains until the machine has left. */
export function machinesOf(view: LiveView): Metadata[] {
  const all = new Map<string, Resource<ResourceType>>([
    ...view(MachineSetNode),
    ...view(ClusterMachineStatus),
  ]);
  return [...all.values()].map(({ metadata }) => metadata);
}

function blocker(kind: Kind, id: string, message: string, isFailure = false): RolloutBlocker {
  return create(RolloutBlockerSchema, { kind, id, message, isFailure });
}

function waitOf({ runtime }: Facts, output: ResourceType, id: string): ItemWait | undefined {
  const { wait } = runtime.progressOf(output, id);
  return wait?.state === "declined" || wait?.state === "acting" ? undefined : wait;
}

function ofMachine(kind: Kind, id: string, wait: ItemWait | undefined, fallback: string) {
  const message = `${id}: ${redactParameters(wait?.reason ?? fallback)}`;
  return blocker(kind, id, message, wait?.severity === "actionRequired");
}

function ofControllers({ runtime, view, cluster }: Facts): RolloutBlocker[] {
  const isBusy = (outputs: readonly ResourceType[], ids: Iterable<string>): boolean =>
    [...ids].some((id) => outputs.some((output) => runtime.progressOf(output, id).isReconciling));
  return isBusy(DERIVED.cluster, [cluster.metadata.id]) ||
      isBusy(DERIVED.set, view(MachineSet).keys()) ||
      isBusy(DERIVED.machine, view(MachineSetNode).keys())
    ? [blocker(Kind.RECONCILE, "", "the server is processing the latest changes")]
    : [];
}

function ofConfigs(facts: Facts): RolloutBlocker[] {
  return [...facts.view(ClusterMachineStatus)].flatMap(([id, { spec }]) => {
    if (!staysInCluster({ spec })) return [];
    if (spec.lastConfigError !== "") {
      return blocker(Kind.CONFIG, id, `${id}: ${spec.lastConfigError}`, true);
    }
    // A controller that waits keeps its last output, which the machine may well have.
    const image = waitOf(facts, SchematicConfiguration, id);
    const stale = waitOf(facts, ConfigRollback, id) ?? waitOf(facts, ClusterMachineConfig, id) ??
      (image?.state === "waiting" && image.severity === "progress" ? undefined : image);
    if (stale === undefined && spec.configUpToDate) return [];
    const wait = stale ?? waitOf(facts, ClusterMachineConfigStatus, id);
    return ofMachine(Kind.CONFIG, id, wait, "its configuration is not applied yet");
  });
}

function ofUpgrades({ view, cluster }: Facts): RolloutBlocker[] {
  const { isDone, text, error } = progressOf(view, cluster);
  return isDone ? [] : [blocker(Kind.UPGRADE, "", error || text, error !== "")];
}

function ofGates(facts: Facts): RolloutBlocker[] {
  const { state, view } = facts;
  const sets = [...view(MachineSet).keys()]
    .flatMap((id) => peekResource(state, MachineSetSlots, id) ?? []);
  return awaitingGate(sets, [...view(ClusterMachineConfigStatus).values()])
    // Locking a machine is how an operator continues without it.
    .filter((id) => machineLockOf(view(MachineSetNode).get(id)?.metadata) === undefined)
    .map((id) => {
      const wait = waitOf(facts, ClusterMachineConfigStatus, id);
      return ofMachine(Kind.HEALTH_GATE, id, wait, "it has not passed the health gate yet");
    });
}

/** A change is complete only when its node takes pods again. */
function ofCordons(facts: Facts): RolloutBlocker[] {
  return [...facts.view(MachineDisruption)].flatMap(([id, { spec }]) => {
    if (spec.step !== Step.UNCORDON || !spec.cordoned || spec.isUncordonedEarly) return [];
    if (machineLockOf(facts.view(MachineSetNode).get(id)?.metadata) !== undefined) return [];
    const cause = waitOf(facts, MachineDisruption, id)?.reason;
    const message = `${id}: its node is still cordoned${
      cause ? `: ${redactParameters(cause)}` : ""
    }`;
    return { ...blocker(Kind.HEALTH_GATE, id, message), outlastsOperation: true };
  });
}

/**
 * A machine leaves the gate despite a failing health check if another one needs the slot for its fix.
 * Its change is not complete then. A check that begins to fail after the rollout is only reported.
 */
function ofHealthChecks({ view }: Facts): RolloutBlocker[] {
  return [...view(MachineObservation)].flatMap(([id, { spec }]) => {
    const { phase, failedChecks, failingSince, until } = spec;
    const failed = failedChecks.find((each) =>
      each.check === "health-checks" && !each.isInconclusive
    );
    const isDegraded = phase === ObservedPhase.DEGRADED;
    if (failed === undefined || !isDegraded && phase !== ObservedPhase.PASSED) return [];
    // The next change may be the undo.
    if (!view(ClusterMachineStatus).get(id)?.spec.configUpToDate) return [];
    if (until !== undefined && instantMs(failingSince) > instantMs(until) - WATCH_MS) return [];
    if (machineLockOf(view(MachineSetNode).get(id)?.metadata) !== undefined) return [];
    const message = `${id}: after its change, ${redactParameters(failed.message)}`;
    const isFailure = isDegraded && until !== undefined;
    return { ...blocker(Kind.HEALTH_GATE, id, message, isFailure), outlastsOperation: true };
  });
}

function ofManifests(facts: Facts): RolloutBlocker[] {
  const { state, view } = facts;
  return [...view(KubernetesManifestGroup)].flatMap(([id, group]) => {
    const open = (text: string, isFailure = false) =>
      blocker(Kind.MANIFESTS, id, `manifest group ${id}: ${text}`, isFailure);
    const { found } = selectSecrets(group.metadata, [...view(ConfigSecret).values()]);
    const status = peekResource(state, KubernetesManifestGroupStatus, id)?.spec;
    const isRunning = group.metadata.phase === "running";
    if (isRunning && isDryRun(group)) return [];
    const isCurrent = status?.sha256 === digestOfGroup(group, found);
    const failure = isCurrent ? failureOfGroup(group, status) : undefined;
    if (failure !== undefined) return open(failure, true);
    const wait = waitOf(facts, KubernetesManifestGroupStatus, id);
    const test = peekResource(state, CniVerification, id)?.spec;
    if (test?.failure && test.failedSha256 === digestOfGroup(group)) {
      return open(KubernetesReason.CniChangeFailed(test.failure).message, true);
    }
    if (isCurrent && test?.phase === Phase.VERIFYING) {
      return open(waitOf(facts, CniVerification, id)?.reason ?? "its probes are running");
    }
    if (isRunning && isCurrent && status.objects.every(({ state }) => state === "applied")) {
      // Without one of its secrets, a group keeps its last status.
      if (wait?.severity !== "actionRequired") return [];
    }
    return wait === undefined ||
        facts.runtime.progressOf(KubernetesManifestGroupStatus, id).isReconciling
      ? open(isRunning ? "it is not applied yet" : "it is being deleted")
      : open(redactParameters(wait.reason), wait.severity === "actionRequired");
  });
}

function ofRotation({ state, cluster }: Facts): RolloutBlocker[] {
  const status = peekResource(state, ClusterSecretsRotationStatus, cluster.metadata.id);
  return status?.spec.phase ? [blocker(Kind.CA_ROTATION, "", "a CA rotation is running")] : [];
}

function ofReadiness({ state, view, cluster: { metadata } }: Facts): RolloutBlocker[] {
  const machines = machinesOf(view).flatMap(({ id }) => {
    if (view(MachineSetNode).get(id)?.metadata.phase !== "running") {
      return blocker(Kind.REMOVAL, id, `${id} is leaving`);
    }
    const member = view(ClusterMachineStatus).get(id);
    const condition = member && isPlannedAbsence(member) ? "out of service" : "not ready";
    return member && isReady(member) ? [] : blocker(Kind.READINESS, id, `${id} is ${condition}`);
  });
  if (metadata.phase !== "running") {
    return [blocker(Kind.READINESS, "", "the cluster is being deleted")];
  }
  return machines.length > 0 || peekResource(state, ClusterStatus, metadata.id)?.spec.ready
    ? machines
    : [blocker(Kind.READINESS, "", "the cluster is not ready")];
}

function ofSizes({ state, view }: Facts): RolloutBlocker[] {
  return [...view(MachineSet)].flatMap(([id, set]) => {
    const { length } = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: id });
    if (allocationOf(set) === undefined || [length, Infinity].includes(sizeOf(set))) return [];
    return blocker(Kind.READINESS, id, `set ${id} has ${length} of ${sizeOf(set)} machines`);
  });
}

function ofDeferredChanges(facts: Facts): RolloutBlocker[] {
  const { id } = facts.cluster.metadata;
  if (peekResource(facts.state, DeferredChangeSet, id)?.metadata.phase !== "running") return [];
  const wait = waitOf(facts, MachineReservation, id);
  const message = redactParameters(wait?.reason ?? "the template's sync has further changes");
  return [blocker(Kind.READINESS, "", message, wait?.severity === "actionRequired")];
}

/** A Node is Ready once its CNI has written a configuration, even if the CNI then crashes. */
function ofDns({ state, cluster }: Facts): RolloutBlocker[] {
  const outage = peekResource(state, ClusterDnsStatus, cluster.metadata.id)?.spec.outage;
  if (!outage) return [];
  const { message } = ClusterReason.CoreDNSNotReady(outage);
  return [{ ...blocker(Kind.READINESS, "", message), outlastsOperation: true }];
}
