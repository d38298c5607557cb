// SPDX-License-Identifier: AGPL-3.0-or-later

/** How far config patches are rolled out, as the page of their cluster shows it. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_DISABLED, LABEL_MACHINE } from "../../../resources/labels.ts";
import { createProgressReader } from "../progress/feed.ts";
import type { Question } from "./question.ts";

interface Status {
  readonly phase?: string | undefined;
  readonly text?: string | undefined;
}

/** How many clusters may wait for their controllers at once. */
const CONCURRENCY = 16;

async function findProgress(question: Question, cluster: string) {
  if (!question.getsViews) return undefined;
  try {
    // The status of a patch names no past change.
    return await createProgressReader(question, cluster, question, () => [])(question.state);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
  }
}

/** Returns the status of each of these patches. */
export async function readStatuses(
  question: Question,
  patches: readonly Metadata[],
  signal: AbortSignal,
): Promise<(patch: Metadata) => Status> {
  if (patches.length > 0) await question.policy.settle?.(ClusterStatus.type);
  const hasOwn = patches.some(({ labels }) => !(LABEL_CLUSTER in labels));
  const nodes = hasOwn ? await question.reader.list(MachineSetNode) : [];
  const members = new Map(nodes.map(({ metadata }) => [metadata.id, metadata.labels]));
  const clusterOf = ({ labels }: Metadata): string | undefined =>
    labels[LABEL_CLUSTER] ?? members.get(labels[LABEL_MACHINE] ?? "")?.[LABEL_CLUSTER];
  const clusters = new Set(patches.flatMap((patch) => clusterOf(patch) ?? [])).values();
  const statuses = new Map<string | undefined, Status>();
  const existing = new Set<string | undefined>();
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    for (const cluster of clusters) {
      if (signal.aborted) return;
      const progress = await findProgress(question, cluster);
      if (progress === undefined || progress.phase) existing.add(cluster);
      for (const status of progress?.patches ?? []) statuses.set(status.id, status);
    }
  }));
  return (patch) =>
    statuses.get(patch.id) ??
      (LABEL_DISABLED in patch.labels
        ? { phase: "disabled", text: "disabled" }
        : existing.has(clusterOf(patch))
        ? { phase: "unknown", text: "unknown" }
        : { phase: "unused", text: "selects no machine of a cluster" });
}
