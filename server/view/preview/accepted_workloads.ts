// SPDX-License-Identifier: AGPL-3.0-or-later

/** Refuses to accept the downtime of a workload that does not exist, such as a mistyped one. @module */

import type { ListCalls } from "../../../adapters/kubernetes/collections.ts";
import { withoutKind } from "../../../controllers/rollout/drain/baseline.ts";
import { readClusterPods } from "../../../controllers/rollout/drain/replicas.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { listedNames } from "../../../lib/base/words.ts";
import type { StateView } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ClusterRolloutControl } from "../../../resources/maintenance/cluster_maintenance.ts";
import { clustersOf, type PreviewContext, readerOf } from "./context.ts";
import { startLookup } from "./lookup.ts";

const MAX_NAMES = 10;

/** Why the names are refused. While Kubernetes does not answer, any name passes. */
export async function findUnknownWorkloads(
  { before, kubernetes }: {
    readonly before: StateView;
    readonly kubernetes?: ListCalls | undefined;
  },
  cluster: string,
  accepted: readonly string[],
): Promise<string | undefined> {
  if (accepted.length === 0 || kubernetes === undefined) return undefined;
  const target = await findKubernetesTarget(cluster, readerOf(before));
  if (target === undefined) return undefined;
  const { list, whyUnknown } = startLookup(kubernetes, target);
  const found = await readClusterPods(list).catch((error) => void whyUnknown(error));
  if (found === undefined) return undefined;
  const workloads = [...found.listed.map(({ workload }) => workload), ...found.desired.keys()];
  const unknown = new Set(accepted).difference(new Set(workloads.map(withoutKind)));
  if (unknown.size === 0) return undefined;
  return `Cannot accept the downtime of ${listedNames([...unknown], MAX_NAMES)}: cluster ` +
    `"${cluster}" has no such workload; the plan or "batuta ctl explain" names those that stop a drain`;
}

/** The problems of the workloads that a request accepts for its rollouts. */
export async function checkAcceptedWorkloads(
  context: PreviewContext,
): Promise<{ problems: { change: number; text: string }[] }> {
  const { acceptedWorkloads = [] } = context;
  const problems = [];
  const types = acceptedWorkloads.length === 0 ? [] : [Cluster, ConfigPatch, ClusterRolloutControl];
  for (const [cluster, change] of clustersOf(context, ...types)) {
    const text = await findUnknownWorkloads(context, cluster, acceptedWorkloads);
    if (text !== undefined) problems.push({ change, text });
  }
  return { problems };
}
