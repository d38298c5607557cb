// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates the client for the clusters' Kubernetes APIs, and the health check that load balancers
 * use for control planes.
 *
 * @module
 */

import type { UpstreamCheck } from "../../balancer/upstreams.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { createKubernetesApi, type KubernetesApi } from "../../adapters/kubernetes/api.ts";
import {
  createKubernetesCaller,
  type KubernetesCaller,
  type KubernetesDialer,
} from "../../adapters/kubernetes/caller.ts";
import { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import { CollectionCache } from "../../adapters/kubernetes/collection_cache.ts";
import {
  createManifestApi,
  type ManifestApi,
} from "../../adapters/kubernetes/manifests/manifest_api.ts";
import { NodeWatches } from "../../adapters/kubernetes/node_watches.ts";
import { peekResource } from "../../lib/cosi/typed.ts";
import type { ControlPlanes } from "../proxy/kubernetes/control.ts";
import type { Context } from "./context.ts";
import { failingControlPlanes } from "./failing_control_planes.ts";
import { issueClientCertificate } from "./kubernetes_certificate.ts";
import { type SteadyControlPlanes, steadyControlPlanes } from "./steady_control_planes.ts";

/** The Kubernetes clients that controllers, load balancers and the proxy share. */
export interface KubernetesAccess extends ControlPlanes, Pick<KubernetesCaller, "call" | "stream"> {
  readonly api: KubernetesApi;
  readonly watches: ClusterWatches;
  readonly manifests: ManifestApi;
  /** Checks a control plane's readiness endpoint; an open TCP port is not enough. */
  readonly check: UpstreamCheck;
  readonly isSteady: SteadyControlPlanes["isSteady"];
}

/** Creates the Kubernetes clients, which connect through the tunnel. */
export function openKubernetesAccess(
  { cleanup }: Pick<Context, "cleanup">,
  state: StateCore,
  net: KubernetesDialer,
): KubernetesAccess {
  const clock = systemClock;
  const caller = createKubernetesCaller({ net, clock, issueClientCertificate });
  cleanup.defer(() => caller.close());
  const api = createKubernetesApi(caller, clock);
  const reader = {
    find: <T extends ResourceType>(type: T, id: string) =>
      Promise.resolve(peekResource(state, type, id)),
  };
  const findTarget = (cluster: string) => findKubernetesTarget(cluster, reader);
  const { failing, list, record } = failingControlPlanes(clock);
  const watches = new ClusterWatches({
    api,
    clock,
    findTarget: async (cluster) => {
      const target = await findTarget(cluster);
      const rankOf = (endpoint: string) => Number(failing.has(endpoint));
      return target &&
        { ...target, endpoints: target.endpoints.toSorted((a, b) => rankOf(a) - rankOf(b)) };
    },
  });
  cleanup.defer(() => watches.close());
  const nodes = new NodeWatches({ api, clock, markNode: (...mark) => watches.markNode(...mark) });
  cleanup.defer(() => nodes.close());
  const cache = new CollectionCache(caller, clock);
  cleanup.defer(() => cache.close());
  return {
    api: { ...api, readNodeEvidence: nodes.readNodeEvidence, listReduced: cache.listReduced },
    watches,
    manifests: createManifestApi(caller, clock),
    findTarget,
    call: caller.call,
    stream: caller.stream,
    credentialsOf: caller.credentialsOf,
    failing,
    ...steadyControlPlanes(watches, clock),
    check: async (cluster, upstream, { signal }) => {
      const target = await findTarget(cluster);
      if (target === undefined) return "the cluster has no secrets or no control planes";
      // A load balancer probes at once when its list changes.
      list(target);
      const { isReady, reason } = await api.health({ ...target, endpoints: [upstream] }, {
        signal,
      });
      if (record(cluster, upstream, isReady)) watches.reconnect(cluster);
      return reason;
    },
  };
}
