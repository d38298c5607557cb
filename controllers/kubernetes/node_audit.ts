// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Deletes orphaned Kubernetes Nodes: no machine of the cluster has the Node's name, and its kubelet
 * has not reported for ten minutes. A Node that was joined manually stays while its kubelet
 * reports.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { listedNames } from "../../lib/base/words.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, one, outside, quiet } from "../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../lib/cosi/plan.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import type {
  ClusterWatches,
  ObservedCluster,
  UnobservedCluster,
} from "../../adapters/kubernetes/cluster_watches.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  ClusterKubernetesNodes,
  KubernetesNodeAuditResult,
  KubernetesStatus,
} from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { KubernetesReason } from "../../resources/reasons/kubernetes.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../shared/kubernetes_target.ts";
import { MACHINES_LEFT } from "../shared/release.ts";
import { findWriteBlocker } from "./write_blocker.ts";
import { isUnknownSinceRestore, RestoreCheck } from "../../resources/backup/restore_check.ts";
import { CLUSTER_HOLDS } from "../shared/holds.ts";

const INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  cluster: one(Cluster),
  holds: CLUSTER_HOLDS,
  machines: MACHINES_LEFT,
  status: one(KubernetesStatus),
  current: quiet(one(KubernetesNodeAuditResult)),
};

interface AuditFacts extends FactsOf<typeof INPUTS> {
  readonly restore?: Resource<typeof RestoreCheck> | undefined;
  readonly seen: Pick<ObservedCluster, "nodes"> | UnobservedCluster;
  readonly target: KubernetesTarget | undefined;
  readonly nowMs: number;
}

interface Deletion {
  readonly target: KubernetesTarget;
  readonly nodes: readonly string[];
}

/** A Node without a machine is deleted when it has been silent for this long. @limit Clusters */
const SILENCE_MS = 10 * 60_000;
const REQUEUE = { retryAfterMs: 60_000 };

export function nodeAuditController({ clock, watches, kubernetes }: {
  readonly clock: Clock;
  readonly watches: Pick<ClusterWatches, "look">;
  readonly kubernetes: Pick<KubernetesApi, "deleteNode">;
}): Controller {
  return defineController({
    name: "kubernetes.NodeAuditController",
    primary: ClusterKubernetesNodes,
    inputs: {
      ...INPUTS,
      restore: one(RestoreCheck),
      seen: outside((id) => watches.look(id)),
      nowMs: outside(() => clock.nowMs()),
    },
    output: KubernetesNodeAuditResult,
    gather: async ({ metadata }, reader) => ({
      target: await findKubernetesTarget(metadata.id, reader),
    }),
    plan: planNodeAudit,
    act: async (_nodes, { target, nodes }, { signal }) => {
      for (const node of nodes) await kubernetes.deleteNode(target, node, { signal });
    },
  });
}

/** Decides which Nodes to delete. */
export function planNodeAudit(
  { metadata, spec }: Resource<typeof ClusterKubernetesNodes>,
  facts: AuditFacts,
): Plan<typeof KubernetesNodeAuditResult, Deletion> {
  const { cluster, machines, status, current, seen, target, nowMs } = facts;
  const kept = {
    kind: "write",
    labels: { [LABEL_CLUSTER]: metadata.id },
    spec: current?.spec ?? {},
  } as const;
  const own = new Set(spec.nodes);
  const maySkip = cluster?.spec.features?.enableNodeAuditSkip === true;
  const orphans = (status?.spec.nodes ?? [])
    .filter(({ nodename, skipAudit }) => !own.has(nodename) && !(maySkip && skipAudit))
    .map(({ nodename }) => nodename)
    .filter((name) => !isUnknownSinceRestore(facts.restore?.spec.nodes, name));
  // A joining or leaving machine has no recorded node name, so any Node could belong to it.
  if (orphans.length === 0 || machines !== spec.nodes.length) return kept;
  if ("error" in seen) return wait(ClusterReason.KubernetesAPINotReady(seen.error), REQUEUE);
  const nodes = seen.nodes
    .filter(({ name, silentSinceMs = nowMs }) =>
      nowMs - silentSinceMs >= SILENCE_MS && orphans.includes(name)
    )
    .map(({ name }) => name);
  if (nodes.length === 0 || target === undefined) {
    const waiting = KubernetesReason.OrphanedNodes(listedNames(orphans));
    return { ...kept, ...REQUEUE, waiting };
  }
  return findWriteBlocker(facts) ??
    { ...kept, spec: { deletedNodes: nodes }, action: { target, nodes } };
}
