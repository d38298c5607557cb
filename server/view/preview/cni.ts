// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts what the previewed manifest groups do to the CNI of a running cluster. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import type { ConfigSummary } from "../../../controllers/safety/config_risk/summary.ts";
import { describeNetwork } from "../../../controllers/safety/network/description.ts";
import {
  findNetworkRisks,
  UNKNOWN_CNI,
} from "../../../controllers/safety/config_risk/network_rules.ts";
import {
  changesCni,
  cniObjectsOf,
  findCniRisks,
  hasApplied,
  holdsCni,
  readNetworkMachines,
} from "../../../controllers/safety/risk/cni.ts";
import { isSkipped } from "../../../controllers/safety/probes/results.ts";
import type { TextOf } from "../../../controllers/safety/risk/pruning.ts";
import type { Risk } from "../../../controllers/safety/risk_decision.ts";
import { findLoweredMtu, readCilium } from "../../../controllers/safety/survey/cilium.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";
import { refreshNetwork } from "./network.ts";
import type { PredictedRisk } from "./risks.ts";

/** A group that changes a CNI, and whose change the probes test. */
export interface CniChange {
  readonly group: ManifestGroup;
  readonly cluster: string;
  readonly change: number;
}

/** What the risk check leaves out: it compares with a running CNI, and knows only three. */
async function listWarnings(
  { before }: PreviewContext,
  cluster: string,
  objects: readonly Tree[],
  isFirst: boolean,
): Promise<string[]> {
  const proposed = describeNetwork(objects);
  if (proposed.cni === "") {
    return [`Not checked: the CNI's ports and Services, because ${UNKNOWN_CNI}.`];
  }
  const machines = isFirst ? await readNetworkMachines(cluster, readerOf(before)) : [];
  const faults = machines.some(({ isControlPlane }) => isControlPlane)
    ? findNetworkRisks(proposed, undefined, machines)
    : [];
  return [
    findLoweredMtu(readCilium(objects))?.message ?? [],
    faults.map(({ reason, advice }) => `${reason.message}; ${advice}`),
  ].flat().map((text) => `${text.charAt(0).toUpperCase()}${text.slice(1)}.`);
}

/** The faults of a new cluster's CNI beside a control plane. They only warn: nothing runs yet. */
export function predictFirstCni(
  { before, after }: PreviewContext,
  cluster: string,
  config: ConfigSummary,
  textOf: TextOf,
): Risk[] {
  if (!config.isControlPlane || peekResource(before, Cluster, cluster) !== undefined) return [];
  const objects = listResources(after, KubernetesManifestGroup, { [LABEL_CLUSTER]: cluster })
    .filter((group) => holdsCni(group, textOf)).flatMap((group) => cniObjectsOf(group, textOf));
  const machine = { config, isControlPlane: true, addresses: [] };
  return findNetworkRisks(describeNetwork(objects), undefined, [machine])
    .map((risk) => ({ ...risk, isAccepted: true }));
}

/** The risks of the manifests of a CNI, and the warning about their rollout. */
export async function predictCni(
  context: PreviewContext,
  textOf: TextOf,
): Promise<{ effects: Effect[]; risks: PredictedRisk[]; probed: CniChange[] }> {
  const { before, after } = context;
  const [effects, risks, probed]: [Effect[], PredictedRisk[], CniChange[]] = [[], [], []];
  for (const { ref, index: change } of changesToTypes(context, KubernetesManifestGroup)) {
    await context.pause();
    const group = peekResource(after, KubernetesManifestGroup, ref.id);
    if (group === undefined) continue;
    const cluster = group.metadata.labels[LABEL_CLUSTER] ?? "";
    const status = peekResource(before, KubernetesManifestGroupStatus, ref.id);
    if (!holdsCni(group, textOf)) continue;
    const running = await refreshNetwork(context, cluster);
    const found = await findCniRisks(group, status, textOf, readerOf(after));
    risks.push(...found.map((risk) => ({ risk, machines: [], cluster, change })));
    const isFirst = !running?.cni && !hasApplied(status);
    const warnings = await listWarnings(context, cluster, cniObjectsOf(group, textOf), isFirst);
    effects.push(...warnings.map((text) => ({ ref, text })));
    if (!changesCni(group, status, textOf)) continue;
    const skipped = peekResource(after, ClusterMaintenance, cluster)?.spec.skippedProbes;
    const isProbed = !isSkipped("network", skipped);
    if (isProbed) probed.push({ group, cluster, change });
    const text = "Changes the CNI on all nodes, without a canary. " +
      (isProbed ? "Probes run before and after" : "The cluster skips the probes") +
      ", and a failure is not rolled back.";
    effects.push({ ref, text });
  }
  return { effects, risks, probed };
}
