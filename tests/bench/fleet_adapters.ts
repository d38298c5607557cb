// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Simulated tunnel and API connections that report healthy machines and clusters matching the
 * state.
 *
 * They support only reads. Any other call fails the benchmark.
 *
 * @module
 */

import { once } from "node:events";
import { PassThrough } from "node:stream";
import type { Clock } from "../../lib/base/clock.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { ClusterWatches } from "../../adapters/kubernetes/cluster_watches.ts";
import type { Tree } from "../../adapters/kubernetes/objects.ts";
import { NODES } from "../../adapters/kubernetes/observed.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import type { KubernetesAccess } from "../../server/start/kubernetes_access.ts";
import type { MachineChannel } from "../../server/start/machine_channel.ts";
import type { TalosApi } from "../../talos/api.ts";
import type { TalosTarget } from "../../talos/target.ts";

type Some<T> = { [K in keyof T]?: T[K] extends CallableFunction ? T[K] : Some<T[K]> };

function unsupported(): never {
  throw new Error("The simulated fleet is idle, so no session may be paused or ended");
}

/** Simulates the tunnel and the Talos API of every machine in a state. */
export function simulateMachines(state: StateView): MachineChannel {
  const followed = new Map<string, TalosTarget>();
  const health = new PassThrough({ objectMode: true });
  const follow = (target: TalosTarget): void => {
    const { machineId: id, boot, credentials } = target;
    if (followed.has(id)) return;
    followed.set(id, target);
    const isAuthenticated = credentials !== undefined;
    const value = { boot, connected: true, isAuthenticated, architecture: "amd64" };
    health.write({ kind: "observed", id, value });
  };
  const nobody = { [Symbol.asyncIterator]: () => ({ next: () => new Promise(() => {}) }) };
  // Not partial, so that a member added to the cache is a type error here.
  const talosCache: MachineChannel["talosCache"] = {
    follow,
    observe: () => health,
    isBusy: () => false,
    request: () => undefined,
    pause: unsupported,
    forget: unsupported,
    close: unsupported,
  };
  const channel: Some<MachineChannel> = {
    afterTunnel: new AsyncDisposableStack(),
    tunnel: {
      peers: { put: () => Promise.resolve() },
      net: {
        listen: () => Promise.resolve(nobody as never),
        dial: () => Promise.reject(new Error("No API server tells its time")),
      },
    },
    monitor: { listUnanswered: () => [] },
    talos: simulateEtcd(state),
    // No machine leaves its cluster, so no entry is removed.
    discovery: { origins: ["https://discovery.invalid"] },
    talosCache,
  };
  return channel as MachineChannel;
}

function simulateEtcd(state: StateView): Partial<TalosApi> {
  const identityOf = (id: string) => peekResource(state, ClusterMachineIdentity, id);
  return {
    etcdStatus: ({ machineId }) => {
      const memberId = identityOf(machineId)?.spec.etcdMemberId ?? 0n;
      return Promise.resolve({ memberId, leader: 1n, isLearner: false, errors: [] });
    },
    etcdMembers: ({ machineId }) => {
      const cluster = identityOf(machineId)?.metadata.labels[LABEL_CLUSTER] ?? "";
      const members = listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: cluster })
        .map(({ spec }) => ({ id: spec.etcdMemberId, hostname: spec.nodename }))
        .filter(({ id }) => id !== 0n);
      return Promise.resolve(members.map((one) => ({ ...one, isLearner: false, peerUrls: [] })));
    },
  };
}

/** Simulates the Kubernetes API of every cluster in a state. */
export function simulateKubernetes(state: StateView, clock: Clock): KubernetesAccess {
  const findTarget = (cluster: string) =>
    findKubernetesTarget(cluster, {
      find: (type, id) => Promise.resolve(peekResource(state, type, id)),
    });
  const api: Pick<KubernetesAccess["api"], "watch"> = {
    async *watch({ cluster }, path, { signal }) {
      yield { kind: "all", objects: objectsOf(state, cluster, path) };
      await once(signal, "abort");
    },
  };
  const access: Some<KubernetesAccess> = {
    api,
    watches: new ClusterWatches({ api, clock, findTarget }),
    check: async (cluster) => await findTarget(cluster) ? "" : "no control plane",
  };
  return access as KubernetesAccess;
}

function objectsOf(state: StateView, cluster: string, path: string): Tree[] {
  const { nodes = [], staticPods = [] } = peekResource(state, KubernetesStatus, cluster)?.spec ??
    {};
  const conditions = [{ type: "Ready", status: "True" }];
  if (path === NODES.path) {
    return nodes.map(({ nodename, kubeletVersion }) => ({
      metadata: { name: nodename },
      status: { conditions, nodeInfo: { kubeletVersion: `v${kubeletVersion}` } },
    }));
  }
  return staticPods.flatMap(({ nodename, staticPods }) =>
    staticPods.map(({ app, version }) => ({
      metadata: { name: `${app}-${nodename}`, labels: { "k8s-app": app } },
      spec: { nodeName: nodename, containers: [{ image: `${app}:v${version}` }] },
      status: { conditions },
    }))
  );
}
