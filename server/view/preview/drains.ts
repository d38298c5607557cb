// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the drains of a change, and reads the pods that they concern. @module */

import { mayLag } from "../../../adapters/kubernetes/collections.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { recordDrainedWorkloads } from "../../../controllers/rollout/drain/forecast.ts";
import { findMissingObjects } from "../../../controllers/rollout/drain/missing_objects.ts";
import { readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { readMachineSettings } from "../../../controllers/shared/machine_settings.ts";
import { withScales } from "../../../controllers/rollout/drain/scales.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { finishInSlices, longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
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
import { describeDrains, type DrainText, type PlannedDrains } from "./drain_text.ts";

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
    const target = await findKubernetesTarget(id, readerOf(context.before));
    const { kubernetes, nowMs } = context;
    if (drains === undefined || kubernetes === undefined || target === undefined) return [];
    const { facts, warnings, atStake, waitMs } = await planDrains(
      kubernetes,
      target,
      { ...drains, accepted: context.acceptedWorkloads ?? [] },
      nowMs,
      atOnce,
    );
    const [ref, duration] = [refOf(Cluster, id), { ms: waitMs, isInSequence: true }];
    return [
      ...facts.map((text, at) => ({
        ref,
        text,
        weight: Weight.NOTHING,
        ...at === 0 && { duration },
      })),
      ...warnings.map((text) => ({ ref, text, atStake })),
    ];
  });
  return (await Promise.all(predicted)).flat();
}

/**
 * The one plan of everything that drains nodes.
 *
 * @param atOnce How many nodes reboot in parallel.
 */
export async function planDrains(
  kubernetes: Pick<NonNullable<PreviewContext["kubernetes"]>, "list" | "find">,
  target: KubernetesTarget,
  drains: PlannedDrains,
  nowMs: number,
  atOnce = 1,
): Promise<DrainText & { readonly waitMs: number }> {
  const { list, signal, whyUnknown } = startLookup(kubernetes, target);
  const find = (path: string) => kubernetes.find(target, path, { signal });
  try {
    const scaled = await withScales(await readClusterPods(list), find);
    const cluster = { ...scaled, missing: await findMissingObjects(scaled, { list, find }) };
    // With many workloads each step takes long, so other work goes first.
    const pause = () => mayLag(cluster.listed) ? longLoops.wait() : undefined;
    await pause();
    const records = await finishInSlices(recordDrainedWorkloads({ ...drains, cluster }));
    const waitMs = drains.waitsForReplicas
      ? estimateReplicaWaitMs(cluster, drains, atOnce, records)
      : 0;
    await pause();
    return { ...describeDrains({ ...drains, cluster, nowMs }, records), waitMs };
  } catch (error) {
    const facts = [`The workloads that cannot move are unknown, because ${whyUnknown(error)}.`];
    return { facts, warnings: [], atStake: [], waitMs: 0 };
  }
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
  const isRemoval = effects.every(({ disruption }) => disruption?.purpose === Purpose.REMOVAL);
  const kind = down.length === 0 ? inPlaceKind : isRemoval ? "departure" : "reboot";
  const nodes = (down.length > 0 ? down : changed).filter((machine) => modeOf(machine) !== "none")
    .flatMap((machine) =>
      peekResource(before, ClusterMachineStatus, machine)?.metadata.labels[LABEL_NODE_NAME] ?? []
    );
  const waits = waitsForReplicas(settings, policy);
  if (nodes.length === 0 || (!waits && kind !== "canary")) return undefined;
  const { exemptWorkloads: exempt, standbyWorkloads: standbys } = settings;
  return { id, kind, nodes: new Set(nodes), waitsForReplicas: waits, exempt, standbys };
}
