// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The ways on which a machine reaches a control plane. Like Talos, it knows only the cluster's
 * endpoint, its own API server, and the members that it has discovered in this boot.
 *
 * @module
 */

import type { HostPort } from "../../lib/lang/host_port.ts";
import { isAddress } from "../../lib/lang/ip.ts";
import { discoveryEndpointsOf } from "../../talos/config/documents.ts";
import type { Boot } from "../boot/boot.ts";
import { waitUpTo } from "../boot/timing.ts";
import type { MachineConfig } from "../machine_config.ts";
import { kubePrismPort } from "../node/settings.ts";
import { untilAny } from "../signal.ts";
import type { ApiServerTrust, ClusterWorld } from "../world.ts";
import { dialFrom } from "./join.ts";
import { deadHostError, hostOf, isTunnelHost } from "./reach.ts";
import { staticAddressesOf } from "./resolver.ts";

/** The timeout of KubePrism's health check. */
const DIAL_TIMEOUT_MS = 15_000;

/** The server runs at real speed, so these periods are not scaled. */
const CHECK_PERIOD_MS = { up: 5_000, down: 500 };

/** Where the cluster's endpoint leads. */
interface Endpoint {
  readonly port: number;
  /** Addresses of machines, in the order in which Go tries them. */
  readonly machines: readonly string[];
  /** The server's address in the tunnel. */
  readonly server: string | undefined;
  /** A VIP or a load balancer of the site, which is assumed to reach every control plane. */
  readonly isBalanced: boolean;
}

/** What a configuration says about the routes. It is read at every change of a machine. */
interface Routes {
  readonly endpoint: Endpoint;
  readonly hasKubePrism: boolean;
  readonly hasDiscoveryService: boolean;
}

const ROUTES = new WeakMap<MachineConfig, Routes>();

const NO_ROUTES: Routes = {
  endpoint: { port: 0, machines: [], server: undefined, isBalanced: false },
  hasKubePrism: false,
  hasDiscoveryService: false,
};

function routesOf(boot: Boot): Routes {
  const { config, core } = boot;
  if (config === undefined) return NO_ROUTES;
  const known = ROUTES.get(config);
  if (known !== undefined) return known;
  const url = URL.parse(config.facts.endpoint ?? "");
  if (url === null) return NO_ROUTES;
  const host = hostOf(url);
  const addresses = isAddress(host) ? [host] : staticAddressesOf(config.documents, host).sort();
  const isMachine = (address: string): boolean => core.world.addresses.has(address);
  const isBalancer = (each: string): boolean =>
    !isMachine(each) && !isTunnelHost(each) && deadHostError(boot, each) === undefined;
  const routes = {
    endpoint: {
      port: Number(url.port || 443),
      machines: addresses.filter(isMachine),
      server: addresses.find(isTunnelHost),
      isBalanced: (addresses.length > 0 ? addresses : [host]).some(isBalancer),
    },
    hasKubePrism: kubePrismPort(config.documents) !== undefined,
    hasDiscoveryService: discoveryEndpointsOf(config.documents).length > 0,
  };
  ROUTES.set(config, routes);
  return routes;
}

/** Resolves the cluster's endpoint. */
export function endpointOf(boot: Boot): Endpoint {
  return routesOf(boot).endpoint;
}

/** Without a discovery service, members come from Kubernetes, which the machine must reach first. */
export function discoveredApiServers(boot: Boot): HostPort[] {
  const isKnown = routesOf(boot).hasDiscoveryService || boot.kubernetes.hasEndpoints;
  return isKnown ? [...boot.discoveredApiServers.values()].flat() : [];
}

/** The API servers that the kubelet reaches. */
export function reachableApiServers(boot: Boot, cluster: ClusterWorld): ApiServerTrust[] {
  return boot.reachesServerBalancer
    ? [...cluster.apiServers.values()]
    : reachableWithoutServer(boot, cluster);
}

function reachableWithoutServer(boot: Boot, cluster: ClusterWorld): ApiServerTrust[] {
  const { endpoint, hasKubePrism } = routesOf(boot);
  const running = [...cluster.apiServers];
  if (endpoint.isBalanced) return running.map(([, server]) => server);
  const known = hasKubePrism
    ? discoveredApiServers(boot).map(({ host, port }) => `${host}:${port}`)
    : [];
  // A name is one upstream: its first address that accepts gets every connection.
  const accepts = (address: string): boolean =>
    [cluster, ...boot.core.world.clusters().values()].some(({ apiServers }) =>
      apiServers.values().some((server) => server.endpoint === address)
    );
  const first = endpoint.machines.map((address) => `${address}:${endpoint.port}`).find(accepts);
  return running.filter(([uuid, { endpoint }]) =>
    uuid === boot.core.hardware.uuid || endpoint === first || known.includes(endpoint)
  ).map(([, server]) => server);
}

/** Whether a worker knows this address of a control plane as one of trustd's. */
export function knowsTrustd(boot: Boot, address: string): boolean {
  const { isBalanced, machines } = endpointOf(boot);
  return isBalanced || boot.kubernetes.hasEndpoints || machines.includes(address) ||
    discoveredApiServers(boot).some(({ host }) => host === address);
}

/**
 * Checks the server's load balancer as KubePrism does, until power-off. An emulated node checks it
 * only while it has no other way, so that a large fleet stays quiet.
 */
export async function checkServerBalancer(boot: Boot, cluster: ClusterWorld): Promise<void> {
  const { core, signal } = boot;
  const isReal = cluster.real?.nodes !== undefined;
  const isNeeded = (): boolean =>
    endpointOf(boot).server !== undefined && boot.tunnel !== undefined &&
    (isReal || cluster.apiServers.size > 0 &&
        reachableWithoutServer(boot, cluster).length === 0);
  const report = (isUp: boolean): void => {
    if (boot.reachesServerBalancer === isUp) return;
    boot.reachesServerBalancer = isUp;
    core.changed.fire();
  };
  for (;;) {
    if (!isNeeded()) report(false);
    await untilAny([core.changed, cluster.changed], isNeeded, signal);
    const { server: host = "", port } = endpointOf(boot);
    const deadline = AbortSignal.any([signal, AbortSignal.timeout(DIAL_TIMEOUT_MS)]);
    const stream = await dialFrom(boot, { host, port }, deadline).catch(() => undefined);
    stream?.close();
    report(stream !== undefined);
    await waitUpTo(boot, CHECK_PERIOD_MS[stream ? "up" : "down"], () => !isNeeded());
  }
}
