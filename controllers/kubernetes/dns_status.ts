// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records whether all CoreDNS replicas run on one node, and moves one of them in a new cluster.
 * It also records that none of them is ready there, because such a cluster does not work yet.
 *
 * Talos's manifest only prefers different nodes, so the first node that is ready gets both replicas.
 * One eviction lets the scheduler choose again. It leaves the Deployment as Talos made it.
 *
 * @module
 */

import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import type { KubernetesPod, Tree } from "../../adapters/kubernetes/objects.ts";
import type { Clock } from "../../lib/base/clock.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type FactsOf, many, narrowed, one, quiet } from "../../lib/cosi/inputs.ts";
import type { Plan } from "../../lib/cosi/plan.ts";
import { instantMs, type Resource, type SpecOf } from "../../lib/cosi/resource.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { ClusterDnsStatus } from "../../resources/risk/independence.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../shared/kubernetes_target.ts";
import { type DnsPlacement, readDnsOutage, readDnsPlacement } from "./dns_placement.ts";
import { findWriteBlocker } from "./write_blocker.ts";
import { GateState } from "../../proto/gen/batuta/controller_state_pb.ts";
import { CLUSTER_HOLDS } from "../shared/holds.ts";

/** The server spreads the CoreDNS replicas only for this long after a cluster's creation. @limit Clusters */
const NEW_CLUSTER_MS = 24 * 3_600_000;

/** The nodes of the CoreDNS replicas are read at least this often. @limit Clusters */
const SLOWEST_POLL_MS = 5 * 60_000;
/** The interval while they share a node or none is ready, so that `doctor` soon sees a correction. */
const SHARED_POLL_MS = 30_000;
/** The interval in a cluster that has just been created. It grows with the cluster's age. */
const FASTEST_POLL_MS = 1_000;
const POLLS_PER_AGE = 10;

/** The scheduler may choose the same node again. */
const MAX_EVICTIONS = 3;

function hasNodes(status: SpecOf<typeof KubernetesStatus> | undefined): boolean {
  return (status?.nodes.length ?? 0) > 0;
}

/** More than two make no difference. */
function countReadyNodes(status: SpecOf<typeof KubernetesStatus> | undefined): number {
  return Math.min(2, status?.nodes.filter(({ ready }) => ready).length ?? 0);
}

const INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  current: quiet(one(ClusterDnsStatus)),
  bootstrap: one(ClusterBootstrapStatus),
  nodes: narrowed(KubernetesStatus, (spec) => [hasNodes(spec), countReadyNodes(spec)]),
  holds: quiet(CLUSTER_HOLDS),
  disruptions: quiet(many(MachineDisruption, LABEL_CLUSTER)),
  configs: quiet(many(ClusterMachineConfigStatus, LABEL_CLUSTER)),
};

type Facts = FactsOf<typeof INPUTS> & { readonly nowMs: number };

export function clusterDnsStatusController({ kubernetes, clock }: {
  readonly kubernetes: Pick<KubernetesApi, "list" | "evict">;
  readonly clock: Pick<Clock, "nowMs">;
}): Controller {
  return defineController({
    name: "kubernetes.ClusterDnsStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: ClusterDnsStatus,
    gather: async (cluster, reader, { inputs, signal }) => {
      const nowMs = clock.nowMs();
      const target = await findKubernetesTarget(cluster.metadata.id, reader);
      const knownNode = maySpread({ ...inputs, nowMs })
        ? undefined
        : inputs.current?.spec.sharedNode;
      const lists = new Map<string, Promise<readonly Tree[]>>();
      const list = target &&
        ((path: string) =>
          lists.getOrInsertComputed(path, () => kubernetes.list(target, path, { signal })));
      const placement: DnsPlacement = list && countReadyNodes(inputs.nodes?.spec) > 1
        ? await readDnsPlacement(list, knownNode)
        : { kind: "nothingToMove" };
      const isNew = ageMsOf({ ...inputs, nowMs }) < NEW_CLUSTER_MS;
      // Pending pods are recorded too, so that the outage is known before a Node becomes ready.
      const outage = list && isNew && hasNodes(inputs.nodes?.spec) ? await readDnsOutage(list) : "";
      return { target, placement, outage, nowMs };
    },
    plan: planDnsStatus,
    act: async (_cluster, pod, { facts: { target }, signal }) => {
      const eviction = target && await kubernetes.evict(target, pod, { signal });
      return { isSpreading: eviction?.kind === "evicted" };
    },
  });
}

/** Infinite for a cluster that this server has not created. */
function ageMsOf({ bootstrap, nowMs }: Facts): number {
  const createdAt = bootstrap?.spec.createdAt;
  return createdAt ? Math.abs(nowMs - instantMs(createdAt)) : Infinity;
}

function maySpread(facts: Facts): boolean {
  const isDue = ageMsOf(facts) < NEW_CLUSTER_MS && !facts.current?.spec.wasSpread;
  // A change of a machine could take the remaining replica away.
  const isChanging = facts.disruptions.length > 0 ||
    facts.configs.some(({ spec }) => spec.gate === GateState.PENDING);
  return isDue && !isChanging && findWriteBlocker(facts) === undefined;
}

/** The action is the pod to evict. */
function planDnsStatus(
  _cluster: Resource<typeof Cluster>,
  facts: Facts & { readonly placement: DnsPlacement; readonly outage: string | undefined },
): Plan<typeof ClusterDnsStatus, KubernetesPod> {
  const { current, placement, outage = current?.spec.outage ?? "" } = facts;
  const { wasSpread = false, evicted = [] } = current?.spec ?? {};
  const retryAfterMs = Math.min(
    Math.max(FASTEST_POLL_MS, ageMsOf(facts) / POLLS_PER_AGE),
    placement.kind === "shared" || outage !== "" ? SHARED_POLL_MS : SLOWEST_POLL_MS,
  );
  const write = { kind: "write", retryAfterMs } as const;
  if (placement.kind === "unknown") return { ...write, spec: current?.spec ?? {} };
  if (placement.kind !== "shared") {
    return {
      ...write,
      spec: { outage, evicted, wasSpread: wasSpread || placement.kind === "spread" },
    };
  }
  const { pod } = placement;
  const isChosen = evicted.includes(pod.uid);
  const hasAttempt = isChosen || evicted.length < MAX_EVICTIONS;
  // If this replica is ready, all are, so another one keeps answering.
  const isSpreading = pod.isReady && hasAttempt && maySpread(facts);
  const spec = { sharedNode: pod.node, pod: pod.name, isSpreading, wasSpread, evicted, outage };
  if (!isSpreading) return { ...write, spec };
  return isChosen
    ? { ...write, spec, action: pod }
    : { ...write, spec: { ...spec, evicted: [...evicted, pod.uid] }, retryAfterMs: 0 };
}
