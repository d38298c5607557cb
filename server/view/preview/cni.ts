// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts what the previewed manifest groups do to the CNI of a running cluster. @module */

import { changesCni, findCniReplacement, holdsCni } from "../../../controllers/safety/risk/cni.ts";
import { isSkipped } from "../../../controllers/safety/probes/results.ts";
import type { TextOf } from "../../../controllers/safety/risk/pruning.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";
import {
  CILIUM_CONFIG,
  findLoweredMtu,
  readCilium,
} from "../../../controllers/safety/survey/cilium.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { parseManifests } from "../../../lib/lang/yaml/manifests.ts";

/** A group that changes a CNI, and whose change the probes test. */
export interface CniChange {
  readonly group: ManifestGroup;
  readonly cluster: string;
  readonly change: number;
}

/** Only a group with Cilium is parsed again. */
function findMtuOfGroup(group: ManifestGroup, textOf: TextOf): Reason | undefined {
  if (!holdsCni(group, textOf)) return undefined;
  const text = textOf(group);
  if (!text.includes(CILIUM_CONFIG)) return undefined;
  const configMaps = parseManifests(text).filter(({ kind }) => kind === "ConfigMap");
  return findLoweredMtu(readCilium(configMaps.map(({ object }) => object)));
}

/** The risk of replacing Flannel, and the warning about a later change. */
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
    const found = await findCniReplacement(group, status, textOf, readerOf(before));
    risks.push(...found.map((risk) => ({ risk, machines: [], cluster, change })));
    const mtu = findMtuOfGroup(group, textOf);
    if (mtu !== undefined) effects.push({ ref, text: `${mtu.message}.` });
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
