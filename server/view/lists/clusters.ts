// SPDX-License-Identifier: AGPL-3.0-or-later

/** The list of clusters. @module */

import { create, type MessageInitShape } from "@bufbuild/protobuf";
import { wordsOf } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { findResource, findResources, newMetadata } from "../../../lib/cosi/typed.ts";
import type { ClusterListSchema, ListClustersRequest } from "../../../proto/gen/batuta/lists_pb.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_TAINTED } from "../../../resources/labels.ts";
import { userLabelsOf } from "../../../resources/user_labels.ts";
import { checkNames } from "../names/limits.ts";
import { findOnlyOutOfService } from "./out_of_service.ts";
import { queriesOf, type Question } from "./question.ts";
import { readProblems, warningsOf } from "./warnings.ts";

type Status = Resource<typeof ClusterStatus>;

async function readStatuses(
  { reader }: Question,
  { name, selector }: ListClustersRequest,
): Promise<Status[]> {
  checkNames([name]);
  const labelQueries = queriesOf(selector);
  if (name === "") return await findResources(reader, ClusterStatus, { labelQueries });
  // A new cluster has no status for a moment.
  return [
    await findResource(reader, ClusterStatus, name) ??
      { metadata: newMetadata(ClusterStatus, name), spec: create(ClusterStatus.schema) },
  ];
}

/** The status of a cluster has a copy of its labels. */
function rowOf({ metadata, spec }: Status) {
  return {
    name: metadata.id,
    phase: wordsOf(Phase[spec.phase]).replace(" ", "-"),
    ready: spec.ready,
    machines: spec.machines?.total ?? 0,
    healthy: spec.machines?.healthy ?? 0,
    connected: spec.machines?.connected ?? 0,
    talos: spec.talosVersion,
    kubernetes: spec.kubernetesVersion,
    runningTalos: spec.runningTalosVersion || spec.talosVersion,
    runningKubernetes: spec.runningKubernetesVersion || spec.kubernetesVersion,
    available: spec.available,
    tainted: LABEL_TAINTED in metadata.labels,
    labels: userLabelsOf(metadata.labels),
  };
}

/** Answers ListClusters. */
export async function listClusters(
  question: Question,
  request: ListClustersRequest,
): Promise<MessageInitShape<typeof ClusterListSchema>> {
  const statuses = await readStatuses(question, request);
  const ids = new Set(statuses.map(({ metadata }) => metadata.id));
  const shown = (await readProblems(question))
    .filter(({ clusters }) => clusters.some((id) => ids.has(id)));
  const planned = new Set(await findOnlyOutOfService(question.reader, statuses));
  const clusters = statuses.map(rowOf).map((row) => {
    const codes = shown.flatMap(({ clusters, code }) => clusters.includes(row.name) ? code : []);
    const lacksOnlyPlanned = planned.has(row.name) && codes.length === 0;
    return { ...row, problems: [...new Set(codes)], lacksOnlyPlanned };
  });
  return { clusters, warnings: warningsOf(question, request.name, shown) };
}
