// SPDX-License-Identifier: AGPL-3.0-or-later

/** `ClusterService.HealthCheck`, the call behind `talosctl health`. @module */

import { durationMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import { type ClusterInfo, ClusterService } from "../../proto/gen/talos/cluster_pb.ts";
import { implementService, type Service } from "../../lib/rpc/grpc/service.ts";
import { rolesOfCall } from "./access.ts";
import { type Boot, clusterIdOf, isControlPlane } from "../boot/boot.ts";
import { REAL_MS, scaled } from "../boot/timing.ts";
import { knowsMember } from "../network/discovery.ts";
import { hasDiscovery } from "../network/network.ts";
import type { ClusterPeer, ClusterWorld } from "../world.ts";

/** A check returns the reason why it fails, or `undefined`. */
type Check = readonly [description: string, run: () => string | undefined];

/** Talos runs the checks with the caller's roles, and only `os:admin` may fetch a kubeconfig. */
const NOT_AUTHORIZED = "rpc error: code = PermissionDenied desc = not authorized";

/** Serves `cluster.ClusterService`. */
export function clusterService(boot: Boot, roles: ReadonlySet<string>): Service {
  return implementService(ClusterService, {
    healthCheck: async function* ({ waitTimeout, clusterInfo }, call) {
      if (!isControlPlane(boot)) {
        throw new CodedError(
          "unimplemented",
          "cluster health check is only available on control plane nodes",
        );
      }
      const { clock, world } = boot.core;
      const cluster = world.cluster(clusterIdOf(boot) ?? "");
      const deadlineMs = clock.nowMs() + (waitTimeout === undefined ? 0 : durationMs(waitTimeout));
      const isAdmin = rolesOfCall(roles, call).has("os:admin");
      const expected = findNodes(boot, cluster, clusterInfo, isAdmin);
      const addresses = expected.map(({ address }) => `"${address}"`);
      yield { message: `discovered nodes: [${addresses.join(" ")}]` };
      for (const [description, run] of checksOf(cluster, expected, isAdmin)) {
        yield { message: `waiting for ${description}: ...` };
        for (let problem, shown; (problem = run()) !== undefined; shown = problem) {
          if (problem !== shown) yield { message: `waiting for ${description}: ${problem}` };
          if (clock.nowMs() >= deadlineMs) throw new CodedError("deadlineExceeded", problem);
          await clock.sleep(scaled(boot, REAL_MS.healthCheckRetry), call.signal);
          call.signal.throwIfAborted();
        }
        yield { message: `waiting for ${description}: OK` };
      }
    },
  });
}

type ExpectedNode = Pick<ClusterPeer, "address" | "isControlPlane">;

/** The nodes to check: from the request, else from discovery, else from the Kubernetes API. */
function findNodes(
  boot: Boot,
  cluster: ClusterWorld,
  info: ClusterInfo | undefined,
  isAdmin: boolean,
): ExpectedNode[] {
  const named = [
    ...(info?.controlPlaneNodes ?? []).map((address) => ({ address, isControlPlane: true })),
    ...(info?.workerNodes ?? []).map((address) => ({ address, isControlPlane: false })),
  ];
  if (named.length > 0) return named;
  const machines = [...cluster.machines];
  if (hasDiscovery(boot)) return machines.filter((peer) => knowsMember(boot, peer.hostname()));
  const problem = whyNoApi(cluster, isAdmin);
  if (problem !== undefined) throw new CodedError("unknown", problem);
  return cluster.nodes.list().map(({ spec: { addresses, staticPods = [] } }) =>
    machines.find(({ address }) => addresses.includes(address)) ??
      { address: addresses[0] ?? "", isControlPlane: staticPods.length > 0 }
  );
}

function whyNoApi({ apiServers, etcd }: ClusterWorld, isAdmin: boolean): string | undefined {
  if (!isAdmin) return NOT_AUTHORIZED;
  return apiServers.size > 0 && etcd.hasQuorum() ? undefined : "the Kubernetes API is unreachable";
}

function checksOf(cluster: ClusterWorld, expected: ExpectedNode[], isAdmin: boolean): Check[] {
  const { etcd, nodes } = cluster;
  const all = (): Omit<ClusterPeer, "admits">[] =>
    expected.map(({ address, isControlPlane }) => {
      const peer = [...cluster.machines].find((machine) => machine.address === address);
      return {
        address,
        isControlPlane,
        hostname: () => peer?.hostname() ?? "",
        isHealthy: (service) => peer?.isHealthy(service) ?? false,
        hasBooted: () => peer?.hasBooted() ?? false,
      };
    });
  const controlPlanes = () => all().filter((machine) => machine.isControlPlane);
  const failing = <T>(items: T[], problem: (item: T) => string | false) =>
    items.map(problem).filter(Boolean).join(", ") || undefined;
  const service = (id: string, machines: typeof all) => () =>
    failing(
      machines(),
      (machine) => !machine.isHealthy(id) && `${machine.address}: service "${id}" is not healthy`,
    );
  const throughApi = (run: Check[1]) => () => whyNoApi(cluster, isAdmin) ?? run();
  return [
    ["etcd to be healthy", service("etcd", controlPlanes)],
    [
      "etcd members to be control plane nodes",
      () =>
        failing(
          etcd.members(),
          ({ peerUrl, hostname }) =>
            !controlPlanes().some(({ address }) => peerUrl.includes(`//${address}:`)) &&
            `etcd member ${hostname} is not a control plane node`,
        ),
    ],
    ["apid to be ready", service("apid", all)],
    ["kubelet to be healthy", service("kubelet", all)],
    [
      "all nodes to finish boot sequence",
      () =>
        failing(all(), (machine) => !machine.hasBooted() && `${machine.address} has not booted`),
    ],
    [
      "all k8s nodes to report",
      throughApi(() =>
        failing(
          all(),
          ({ address }) =>
            !nodes.list().some(({ spec }) => spec.addresses.includes(address)) &&
            `can't find expected node with IPs ["${address}"]`,
        )
      ),
    ],
    [
      "all control plane components to be ready",
      throughApi(() =>
        failing(
          nodes.list(),
          ({ spec }) =>
            failing([...spec.staticPods ?? []], ({ name, isReady }) =>
              !isReady && `${name}-${spec.name} is not ready`) ?? false,
        )
      ),
    ],
    [
      "all k8s nodes to report ready",
      throughApi(() =>
        failing(nodes.list(), ({ spec, isReady }) => !isReady && `${spec.name} is not ready`)
      ),
    ],
    [
      "all k8s nodes to report schedulable",
      throughApi(() =>
        failing(
          nodes.list(),
          ({ spec, unschedulable }) => unschedulable && `${spec.name} is not schedulable`,
        )
      ),
    ],
  ];
}
