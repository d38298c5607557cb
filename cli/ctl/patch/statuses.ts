// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the server how far config patches are rolled out. @module */

import { codeOf } from "../../../lib/base/errors.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { PatchStatus } from "../../../proto/gen/batuta/progress_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER, LABEL_DISABLED, LABEL_MACHINE } from "../../../resources/labels.ts";
import { progressFrames, type Server } from "../answers.ts";
import { firstFrame } from "../live_view.ts";

type Status = Pick<PatchStatus, "phase" | "text">;

/** How many clusters are asked at once. */
const CONCURRENCY = 16;

/** Returns the status of each of these patches. */
export async function readStatuses(
  server: Server,
  patches: readonly Metadata[],
): Promise<(patch: Metadata) => Status> {
  const hasOwn = patches.some(({ labels }) => !(LABEL_CLUSTER in labels));
  const nodes = hasOwn ? await server.state.list(MachineSetNode) : [];
  const members = new Map(nodes.map(({ metadata }) => [metadata.id, metadata.labels]));
  const clusterOf = ({ labels }: Metadata): string | undefined =>
    labels[LABEL_CLUSTER] ?? members.get(labels[LABEL_MACHINE] ?? "")?.[LABEL_CLUSTER];
  const clusters = new Set(patches.flatMap((patch) => clusterOf(patch) ?? [])).values();
  const statuses = new Map<string, Status>();
  const existing = new Set<string | undefined>();
  await Promise.all(Array.from({ length: CONCURRENCY }, async () => {
    for (const cluster of clusters) {
      const progress = await firstFrame(progressFrames(server, cluster)).catch((error) => {
        if (codeOf(error) === undefined) throw error;
      });
      if (progress?.phase !== "") existing.add(cluster);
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
