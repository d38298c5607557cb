// SPDX-License-Identifier: AGPL-3.0-or-later

/** Predicts which Kubernetes objects the previewed manifest groups would delete. @module */

import { findPruning, listObjects } from "../../../controllers/safety/risk/pruning.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import {
  KubernetesManifestGroup,
  KubernetesManifestGroupStatus,
  type ManifestGroup,
  overwrites,
} from "../../../resources/kubernetes/manifests.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { changesToTypes, type Effect, type PreviewContext } from "./context.ts";
import type { PredictedRisk } from "./risks.ts";
import { describeReleased } from "../../../controllers/kubernetes/manifests/group_progress.ts";

/** A warning that names the objects of each group, and the risks among them. */
export async function predictPruning(
  context: PreviewContext,
  textOf: (group: ManifestGroup) => string,
): Promise<{ effects: Effect[]; risks: PredictedRisk[] }> {
  const { before, after } = context;
  const [effects, risks]: [Effect[], PredictedRisk[]] = [[], []];
  for (const { ref, index } of changesToTypes(context, KubernetesManifestGroup)) {
    await context.pause();
    const stored = peekResource(before, KubernetesManifestGroup, ref.id);
    const cluster = stored?.metadata.labels[LABEL_CLUSTER] ?? "";
    // The objects of a deleted cluster go with it.
    if (!stored || after.peek(refOf(Cluster, cluster))?.metadata.phase !== "running") continue;
    const group = peekResource(after, KubernetesManifestGroup, ref.id);
    const status = peekResource(before, KubernetesManifestGroupStatus, ref.id);
    const released = describeReleased(status?.spec.released);
    if (released !== undefined) {
      const verb = group && overwrites(group) ? "Overwrites" : "Neither changes nor deletes";
      effects.push({ ref, text: `${verb} the objects that other tools manage: ${released}.` });
    }
    const pruning = findPruning(
      group ?? { ...stored, metadata: { ...stored.metadata, phase: "tearingDown" } },
      status,
      listResources(after, KubernetesManifestGroup, { [LABEL_CLUSTER]: cluster }),
      textOf,
    );
    if (pruning.kept.length > 0) {
      const text = `Keeps in Kubernetes, for helm.sh/resource-policy: ${
        listObjects(pruning.kept)
      }.`;
      effects.push({ ref, text });
    }
    if (pruning.objects.length === 0) continue;
    effects.push({ ref, text: `Deletes from Kubernetes: ${listObjects(pruning.objects)}.` });
    risks.push(...pruning.risks.map((risk) => ({ risk, machines: [], cluster, change: index })));
  }
  return { effects, risks };
}
