// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds workers that reach the Kubernetes API only through the server's load balancer, so that an
 * outage of the server becomes an outage of their workloads.
 *
 * The configuration cannot tell: discovery may be on, and its service unreachable.
 *
 * @module
 */

import { SHOW_WAIT_AFTER_MS } from "../../../lib/base/reason.ts";
import { sh } from "../../../lib/base/shell.ts";
import { listedNames } from "../../../lib/base/words.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { addressOf } from "../../../resources/cluster/own_endpoint.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_NODE_NAME,
  LABEL_WORKER_ROLE,
} from "../../../resources/labels.ts";
import { DoctorReason } from "../../../resources/reasons/doctor.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { TalosKubePrismConfig } from "../../../resources/talos_cache/cluster.ts";
import { TalosMachineStatus } from "../../../resources/talos_cache/runtime.ts";
import { changeOf } from "./cluster_checks.ts";
import type { DoctorFacts, Finding } from "./finding.ts";

type Facts = Pick<DoctorFacts, "state" | "nowMs">;

/** The server's load balancer for one cluster. */
interface Balancer {
  readonly url: string;
  readonly isEndpoint: boolean;
}

/** Why a worker has no other way to an API server; `undefined` if it has one, or that is unknown. */
function causeOf({ state, nowMs }: Facts, id: string, balancer: Balancer): string | undefined {
  // A session counts as connected only after its first copies are written.
  if (!peekResource(state, TalosSessionStatus, id)?.spec.connected) return undefined;
  const labels = { [LABEL_CACHED_MACHINE]: id };
  const [status] = listResources(state, TalosMachineStatus, labels);
  const [prism] = listResources(state, TalosKubePrismConfig, labels);
  if (status?.spec.stage !== Stage.MACHINE_STAGE_RUNNING || !status.spec.status?.ready) {
    return undefined;
  }
  // Discovery may answer after a machine is ready, and is interrupted while its service changes.
  const changedMs = Math.max(writtenMs(status.metadata), prism ? writtenMs(prism.metadata) : 0);
  if (nowMs - changedMs < SHOW_WAIT_AFTER_MS) return undefined;
  if (prism === undefined) return balancer.isEndpoint ? "KubePrism is off" : undefined;
  // A worker's own list also covers a new endpoint that has not reached the worker yet.
  const urls = new Set(prism.spec.endpoints.map(({ host, port }) => `https://[${host}]:${port}`));
  return urls.size === 1 && urls.has(balancer.url)
    ? "KubePrism has discovered no control plane"
    : undefined;
}

/** One warning for each cause, with all workers of the cluster that have it. */
export async function checkServerOutage(
  facts: Facts,
  cluster: Resource<typeof Cluster>,
): Promise<Finding[]> {
  const { id, annotations } = cluster.metadata;
  const url = peekResource(facts.state, LoadBalancerConfig, id)?.spec.siderolinkEndpoint;
  if (!url) return [];
  const balancer = { url, isEndpoint: addressOf(annotations, url).endpoint === url };
  const workers = { [LABEL_CLUSTER]: id, [LABEL_WORKER_ROLE]: "" };
  const found: { readonly cause: string; readonly name: string }[] = [];
  for (const { metadata, spec } of listResources(facts.state, ClusterMachineStatus, workers)) {
    const cause = spec.ready ? causeOf(facts, metadata.id, balancer) : undefined;
    if (cause) found.push({ cause, name: metadata.labels[LABEL_NODE_NAME] ?? metadata.id });
    await longLoops.pause();
  }
  return [...Map.groupBy(found, ({ cause }) => cause)].map(([cause, same]) =>
    changeOf(
      cluster,
      DoctorReason.WorkersDependOnServer(listedNames(same.map(({ name }) => name)), cause),
      [sh`batuta ctl cluster set ${id} --control-plane-endpoint URL`],
    )
  );
}
