// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the ClusterStatus. When the cluster is deleted, deletes its machine sets first and then
 * the other resources that users created for it.
 *
 * @module
 */

import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import {
  derived,
  type FactsOf,
  group,
  many,
  narrowed,
  one,
  readInputs,
  unread,
} from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import {
  ClusterStatusSpec_Phase as Phase,
  MachineSetPhase,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../resources/cluster/cluster_identity.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus, ClusterTaint } from "../../resources/cluster/cluster_statuses.ts";
import { EtcdDatabaseStatus, refusesWrites } from "../../resources/cluster/etcd_database.ts";
import { LoadBalancerStatus } from "../../resources/cluster/cluster_endpoint.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetStatus } from "../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_TAINTED_AT,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_TAINTED,
  LABEL_TAINTED_BY_IMPORT,
} from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { isImporting } from "../../resources/cluster/adoption.ts";
import { ClusterImportStatus } from "../../resources/cluster/handover.ts";
import { KubernetesUpgradeStatus } from "../../resources/kubernetes/upgrade.ts";
import { Link } from "../../resources/link/link.ts";
import { DETACH_INPUTS, type DetachStep, findDetachStep } from "./detachment.ts";
import { listed } from "../shared/listed.ts";
import { PART_INPUTS, type Parts } from "./parts.ts";
import type { ClusterTeardownPort } from "../shared/teardown_port.ts";
import { TALOS_UPGRADE_STATE } from "../shared/rollout_inputs.ts";

const INPUTS = {
  sets: many(MachineSet, LABEL_CLUSTER),
  setStatuses: many(MachineSetStatus, LABEL_CLUSTER),
  machines: many(ClusterMachineStatus, LABEL_CLUSTER),
  written: unread(group(PART_INPUTS)),
  balancer: one(LoadBalancerStatus),
  configVersion: one(ClusterConfigVersion),
  taint: one(ClusterTaint),
  running: derived(
    { talos: TALOS_UPGRADE_STATE, kubernetes: one(KubernetesUpgradeStatus) },
    ({ talos, kubernetes }) => ({
      talos: [talos?.spec.lastUpgradeVersion, talos?.spec.currentUpgradeVersion],
      kubernetes: [kubernetes?.spec.lastUpgradeVersion, kubernetes?.spec.currentUpgradeVersion],
    }),
  ),
};

/** The inputs of the status, besides the cluster. */
export interface ClusterStatusFacts extends FactsOf<typeof INPUTS> {
  /** The cluster's user-created resources; read only while the cluster is being deleted. */
  readonly parts: readonly Parts[];
  readonly imported?: Resource<typeof ClusterImportStatus> | undefined;
  readonly etcd?: Resource<typeof EtcdDatabaseStatus> | undefined;
  readonly detachStep?: DetachStep | undefined;
}

/** The action that deletes user-created resources. */
export interface TearDownParts {
  readonly type: ResourceType;
  readonly ids: readonly string[];
}

export function clusterStatusController(
  { teardown }: { readonly teardown: ClusterTeardownPort },
): Controller {
  return defineController({
    name: "cluster.ClusterStatusController",
    primary: Cluster,
    inputs: {
      ...INPUTS,
      imported: one(ClusterImportStatus),
      etcd: narrowed(EtcdDatabaseStatus, (spec) => spec?.alarms.length),
      detach: unread(group(DETACH_INPUTS)),
    },
    output: ClusterStatus,
    plansTeardown: true,
    gather: async (cluster, reader) => ({
      parts: cluster.metadata.phase === "running"
        ? []
        : Object.values(await readInputs(PART_INPUTS, cluster, reader)),
      detachStep: await findDetachStep(cluster, reader),
    }),
    plan: planClusterStatus,
    act: (_cluster, { type, ids }, { signal }) => teardown.tearDown(type, ids, { signal }),
    finalize: ({ metadata }) => teardown.releaseName(metadata),
  });
}

/** Derives the status, and the resources to delete next if the cluster is being deleted. */
export function planClusterStatus(
  cluster: Resource<typeof Cluster>,
  facts: ClusterStatusFacts,
): Plan<typeof ClusterStatus, TearDownParts> {
  return cluster.metadata.phase === "tearingDown"
    ? planTeardown(cluster, facts)
    : { kind: "write", spec: statusOf(cluster, facts), ...marksOf(cluster, facts) };
}

/** The user's labels, and the taints that show that credentials exist outside the server. */
function marksOf({ metadata }: Resource<typeof Cluster>, facts: ClusterStatusFacts) {
  const { taint, imported } = facts;
  const annotations = wasUp(facts.machines) ? { [ANNOTATION_WAS_READY]: "" } : {};
  const labels = isImporting(metadata) || imported?.spec.tainted
    ? { ...metadata.labels, [LABEL_TAINTED_BY_IMPORT]: "" }
    : metadata.labels;
  if (taint === undefined) return { labels, annotations };
  return {
    labels: { ...labels, [LABEL_TAINTED]: "" },
    annotations: {
      ...annotations,
      [ANNOTATION_TAINTED_AT]: String(taint.metadata.created?.seconds ?? 0),
    },
  };
}

function planTeardown(
  cluster: Resource<typeof Cluster>,
  facts: ClusterStatusFacts,
): Plan<typeof ClusterStatus, TearDownParts> {
  const { detachStep } = facts;
  const destroying = {
    kind: "write",
    spec: { ...statusOf(cluster, facts), phase: Phase.DESTROYING, ready: false },
    ...marksOf(cluster, facts),
  } as const;
  if (detachStep?.kind === "dropCredentials") {
    return { ...destroying, waiting: ClusterReason.DeletingDependents("the cluster's secrets") };
  }
  if (detachStep !== undefined) {
    return { ...destroying, action: { type: Link, ids: detachStep.ids }, retryAfterMs: 0 };
  }
  const parts = [{ type: MachineSet, left: facts.sets }, ...facts.parts].find(({ left }) =>
    left.length > 0
  );
  if (parts === undefined) return { kind: "destroy", reason: "nothing of the cluster is left" };
  const what = parts.type === MachineSet ? "machine sets" : parts.type.type;
  const running = parts.left.filter(({ metadata }) => metadata.phase === "running");
  return {
    ...destroying,
    waiting: ClusterReason.DeletingDependents(`${what} ${listed(parts.left)}`),
    ...(running.length === 0
      ? {}
      : { action: { type: parts.type, ids: running.map(({ metadata }) => metadata.id) } }),
  };
}

/** In a rollback, the last version is the target, and the current one is being abandoned. */
function findOutgoing(versions: readonly (string | undefined)[], target: string): string {
  return versions[0] ? versions.find((version) => version && version !== target) ?? "" : "";
}

function statusOf(
  cluster: Resource<typeof Cluster>,
  { sets, setStatuses, machines, balancer, configVersion, running, etcd }: ClusterStatusFacts,
) {
  const controlPlanes = machines.filter(({ metadata }) => isControlPlane(metadata.labels));
  const controlPlaneSets = setStatuses.filter(({ metadata }) => isControlPlane(metadata.labels));
  const kubernetesAPIReady = balancer?.spec.healthy ?? false;
  const controlplaneReady = controlPlaneSets.length > 0 && !refusesWrites(etcd) &&
    controlPlaneSets.every(({ spec }) => spec.ready);
  // The cluster is scaling up until a control plane has been ready once.
  const phase = wasUp(controlPlanes) && setStatuses.length >= sets.length
    ? phaseOf(setStatuses)
    : Phase.SCALING_UP;
  const isEverySetReady = setStatuses.length > 0 && setStatuses.every(({ spec }) => spec.ready);
  return {
    available: kubernetesAPIReady,
    machines: sumOf(setStatuses),
    phase,
    ready: phase === Phase.RUNNING && isEverySetReady && kubernetesAPIReady && controlplaneReady,
    kubernetesAPIReady,
    controlplaneReady,
    hasConnectedControlPlanes: controlPlanes.some(({ metadata }) =>
      LABEL_CONNECTED in metadata.labels
    ),
    useEmbeddedDiscoveryService: cluster.spec.features?.useEmbeddedDiscoveryService ?? false,
    disablePublicDiscoveryService: cluster.spec.features?.disablePublicDiscoveryService ?? false,
    talosVersion: cluster.spec.talosVersion,
    kubernetesVersion: cluster.spec.kubernetesVersion,
    runningTalosVersion: findOutgoing(running.talos, cluster.spec.talosVersion),
    runningKubernetesVersion: findOutgoing(running.kubernetes, cluster.spec.kubernetesVersion),
    initialTalosVersion: configVersion?.spec.version ?? "",
    configVersionContract: configVersion?.spec.version ?? "",
    kubernetesEnabled: true,
    etcdEnabled: true,
  };
}

function wasUp(machines: ClusterStatusFacts["machines"]): boolean {
  return machines.some(({ metadata: { labels, annotations } }) =>
    ANNOTATION_WAS_READY in annotations && isControlPlane(labels)
  );
}

function isControlPlane(labels: Readonly<Record<string, string>>): boolean {
  return LABEL_CONTROL_PLANE_ROLE in labels;
}

function sumOf(setStatuses: readonly Resource<typeof MachineSetStatus>[]) {
  const sum = { total: 0, healthy: 0, connected: 0, requested: 0 };
  for (const { spec: { machines } } of setStatuses) {
    sum.total += machines?.total ?? 0;
    sum.healthy += machines?.healthy ?? 0;
    sum.connected += machines?.connected ?? 0;
    sum.requested += machines?.requested ?? 0;
  }
  return sum;
}

function phaseOf(setStatuses: readonly Resource<typeof MachineSetStatus>[]): Phase {
  const has = (...phases: MachineSetPhase[]): boolean =>
    setStatuses.some(({ spec }) => phases.includes(spec.phase));
  if (has(MachineSetPhase.ScalingDown, MachineSetPhase.Destroying)) return Phase.SCALING_DOWN;
  if (setStatuses.length === 0 || has(MachineSetPhase.ScalingUp)) return Phase.SCALING_UP;
  return Phase.RUNNING;
}
