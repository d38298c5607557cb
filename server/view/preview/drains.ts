// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which replicas a change moves, and names the workloads that cannot move. @module */

import {
  isExempt,
  takeBaseline,
  withoutKind,
} from "../../../controllers/rollout/drain/baseline.ts";
import { findLastOfDegraded } from "../../../controllers/rollout/drain/degraded.ts";
import type { DrainRequest, Workload } from "../../../controllers/rollout/drain/facts.ts";
import { type ClusterPods, readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { isMovable } from "../../../controllers/rollout/drain/rule.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { readMachineSettings } from "../../../controllers/shared/machine_settings.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { withScales } from "../../../controllers/rollout/drain/scales.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  type TrackedWorkload,
  TrackedWorkload_Pin as Pin,
} from "../../../proto/gen/batuta/drain_pb.ts";
import { Reboot, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import {
  drainModeOf,
  drainsCanary,
  waitsForReplicas,
} from "../../../resources/cluster/disruption_budget.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { LABEL_CLUSTER, LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";
import { startLookup } from "./lookup.ts";
import { estimateReplicaWaitMs } from "./replica_waits.ts";
import type { Difference } from "./differences.ts";

const MAX_NAMES = 20;

const DEGRADED =
  "have only one ready replica, and stop the drains until they have another or are exempt";

const PINS: Readonly<Record<Exclude<Pin, Pin.NONE>, string>> = {
  [Pin.NO_ROOM]: "no room elsewhere",
  [Pin.NODE_SELECTOR]: "node selector",
  [Pin.LOCAL_VOLUME]: "local volume",
  [Pin.SHARED_NODE]: "pods share a node",
  [Pin.STORAGE]: "storage system",
};

/** The drains of one cluster. */
export interface PlannedDrains {
  readonly kind: Exclude<DrainRequest["kind"], "departure">;
  readonly nodes: ReadonlySet<string>;
  readonly waitsForReplicas: boolean;
  readonly exempt: readonly string[];
}

/** The lines for each cluster whose machines these differences change, or these effects take down. */
export async function predictDrains(
  context: PreviewContext,
  differences: readonly (Difference & { readonly reboot: Reboot })[],
  effects: readonly Effect[],
): Promise<Effect[]> {
  const inPlace = differences.filter(({ reboot, settings = [] }) =>
    reboot !== Reboot.YES && settings.some(({ effect }) => !effect.isInert)
  );
  const disruptive = effects.filter(({ disruption }) => disruption !== undefined);
  const upgraded = changesToTypes(context, Cluster).map(({ ref }) => ref.id).filter((id) =>
    upgradesKubernetes(context, id)
  );
  const clusters = new Set([
    ...upgraded,
    ...inPlace.map(({ cluster }) => cluster),
    ...disruptive.map(({ ref }) => ref.id),
  ]);
  const predicted = [...clusters].map(async (id): Promise<Effect[]> => {
    const members = upgraded.includes(id)
      ? listResources(context.before, ClusterMachineStatus, { [LABEL_CLUSTER]: id })
      : inPlace.filter(({ cluster }) => cluster === id).flatMap(({ members }) => members);
    const changed = members.map(({ metadata }) => metadata.id);
    const own = disruptive.filter(({ ref }) => ref.id === id);
    const drains = findDrains(context, id, changed, own);
    const atOnce = Math.max(1, ...own.map(({ disruption }) => disruption?.atOnce ?? 1));
    const lines = drains ? await describeCluster(context, id, drains, atOnce) : [];
    return lines.map((line) => ({ ref: refOf(Cluster, id), weight: Weight.NOTHING, ...line }));
  });
  return (await Promise.all(predicted)).flat();
}

/** The sentences about the workloads on the drained nodes. */
export function describeDrains(
  cluster: ClusterPods,
  drains: PlannedDrains,
  nowMs: number,
): string[] {
  const { kind, nodes, exempt } = drains;
  if (cluster.nodes.length === 1) {
    return [
      `The cluster has one node, so no pod can move${
        kind === "reboot" ? ", and all stop while it is down" : ""
      }.`,
    ];
  }
  const workloads = takeBaseline(
    cluster,
    cluster.replicas.keys().filter((name) => !isExempt(name, exempt)),
  )
    .map((record) => ({
      record,
      pods: (cluster.replicas.get(record.name) ?? []).filter(({ node }) => nodes.has(node)),
    }))
    .filter(({ pods }) => pods.length > 0);
  const staying = workloads.filter((workload) => whyStays(workload, drains) !== undefined);
  const withReasons = staying.map((workload) =>
    `${workload.record.name} (${whyStays(workload, drains)})`
  );
  const degraded = drains.waitsForReplicas
    ? listDegraded(cluster, workloads.map(({ record }) => record), nodes, nowMs)
    : [];
  const confined = staying.filter(({ record }) =>
    !record.isSpread && !degraded.includes(record.name)
  )
    .map(({ record }) => record.name);
  const known = new Set(cluster.replicas.keys().map(withoutKind));
  return [
    ...kind === "canary"
      ? ["Drains the stateless replicas from the canary before the change, without a cordon."]
      : [],
    ...drains.waitsForReplicas
      ? [
        "Keeps a ready replica of each workload that has several, and stops if a replacement fails.",
      ]
      : [],
    ...kind === "reboot"
      ? [
        ...sentence(`These ${DEGRADED}`, degraded),
        ...sentence("These cannot move, and are evicted last", withReasons),
        ...sentence("These are down while their node is", confined),
      ]
      : sentence("These stay on their nodes during the change", withReasons),
    ...sentence(
      "These are exempt, and may lose all replicas",
      exempt.map((name) => known.has(name) ? name : `${name} (not found)`),
    ),
  ];
}

/** The clauses about the workloads of one node that reboots. */
export function describeNode(
  cluster: ClusterPods,
  node: string,
  exempt: readonly string[],
  nowMs: number,
): string[] {
  const own = new Set(
    cluster.pods.filter((pod) => pod.node === node).map(({ workload }) => workload),
  );
  const records = takeBaseline(cluster, own);
  const pinned = records.flatMap(({ name, pin }) =>
    pin === Pin.NONE ? [] : `${name} (${PINS[pin]})`
  );
  const kept = records.filter(({ name }) => !isExempt(name, exempt));
  return [
    ...sentence(`these ${DEGRADED}`, listDegraded(cluster, kept, new Set([node]), nowMs), ""),
    ...sentence("these cannot move, and are evicted last", pinned, ""),
  ];
}

/** The workloads whose last ready replica is on one of these nodes. */
function listDegraded(
  cluster: ClusterPods,
  records: readonly TrackedWorkload[],
  nodes: ReadonlySet<string>,
  nowMs: number,
): string[] {
  return records.filter((record) => {
    const pods = cluster.replicas.get(record.name) ?? [];
    const last = findLastOfDegraded({ record, pods }, { cluster, nowMs });
    return last !== undefined && nodes.has(last.node);
  }).map(({ name }) => name);
}

/** Whether the changes set another Kubernetes version for a cluster. */
export function upgradesKubernetes(
  { before, after }: Pick<PreviewContext, "before" | "after">,
  id: string,
): boolean {
  const [from, to] = [before, after].map((state) =>
    peekResource(state, Cluster, id)?.spec.kubernetesVersion
  );
  return from !== to;
}

function sentence(start: string, names: readonly string[], end = "."): string[] {
  return names.length === 0 ? [] : [`${start}: ${listedNames(names, MAX_NAMES)}${end}`];
}

function whyStays(workload: Workload, drains: PlannedDrains): string | undefined {
  const { record, pods } = workload;
  if (record.pin !== Pin.NONE) return PINS[record.pin];
  if (pods.every((pod) => isMovable(pod, workload, drains))) return undefined;
  if (!record.isReplicated) return "one ready replica";
  if (pods.some(({ hasLocalData }) => hasLocalData)) return "local data";
  return record.hasStrictBudget ? "PodDisruptionBudget" : "stateful";
}

function findDrains(
  { before, after }: PreviewContext,
  id: string,
  changed: readonly string[],
  effects: readonly Effect[],
): PlannedDrains | undefined {
  const policy = peekResource(after, RiskPolicy, RISK_POLICY_ID);
  const cluster = peekResource(after, Cluster, id);
  if (cluster === undefined) return undefined;
  const settings = settingsOf(cluster.metadata);
  const modeOf = (machine: string): string => drainModeOf(readMachineSettings(after, id, machine));
  const down = effects.flatMap(({ disruption, machines = [] }) =>
    machines.filter((machine) =>
      disruption?.purpose !== Purpose.CONFIG || modeOf(machine) === "strict"
    )
  );
  // A Kubernetes upgrade has no canary.
  const isUpgrade = upgradesKubernetes({ before, after }, id);
  const inPlaceKind = drainsCanary(settings, policy) && !isUpgrade ? "canary" : "inPlace";
  const kind = down.length > 0 ? "reboot" : inPlaceKind;
  const nodes = (kind === "reboot" ? down : changed).filter((machine) => modeOf(machine) !== "none")
    .flatMap((machine) =>
      peekResource(before, ClusterMachineStatus, machine)?.metadata.labels[LABEL_NODE_NAME] ?? []
    );
  const waits = waitsForReplicas(settings, policy);
  if (nodes.length === 0 || (!waits && kind !== "canary")) return undefined;
  return { kind, nodes: new Set(nodes), waitsForReplicas: waits, exempt: settings.exemptWorkloads };
}

async function describeCluster(
  { kubernetes, before, nowMs }: PreviewContext,
  id: string,
  drains: PlannedDrains,
  atOnce: number,
): Promise<Pick<Effect, "text" | "duration">[]> {
  const target = await findKubernetesTarget(id, readerOf(before));
  if (kubernetes === undefined || target === undefined) return [];
  const { list, signal, whyUnknown } = startLookup(kubernetes, target);
  try {
    const cluster = await withScales(
      await readClusterPods(list),
      (path) => kubernetes.find(target, path, { signal }),
    );
    // With many workloads, each of the next two steps takes long.
    await longLoops.pause();
    const ms = drains.waitsForReplicas ? estimateReplicaWaitMs(cluster, drains, atOnce) : 0;
    await longLoops.pause();
    const duration = { ms, isInSequence: true };
    return describeDrains(cluster, drains, nowMs).map((text, at) =>
      at === 0 ? { text, duration } : { text }
    );
  } catch (error) {
    return [{ text: `The workloads that cannot move are unknown, because ${whyUnknown(error)}.` }];
  }
}
