// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reaches the API server of each control plane. One that this computer cannot reach is replaced by
 * any other way into the cluster. TLS verifies the cluster's CA on each.
 *
 * @module
 */

import { isIP } from "node:net";
import type { KubernetesDialer } from "../../../adapters/kubernetes/caller.ts";
import { ipOf } from "../../../controllers/safety/config_risk/node_addresses.ts";
import type { HostPort } from "../../../lib/lang/host_port.ts";
import { dialTcp } from "../../../lib/rpc/stream/tcp.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";
import type { LiveNode } from "../../check/live_cluster.ts";
import type { ClusterAccess } from "../../ctl/adoption/access.ts";

const PROBE_MS = 2_000;

/** The IP address by which the controllers know a node. It may be called by a name or a forwarded port. */
export function ownAddressOf(
  { address, addresses }: Pick<LiveNode, "address" | "addresses">,
): string {
  const [own, { host }] = [addresses.map(ipOf), parseNodeAddress(address)];
  return own.includes(host) || own.length === 0 && isIP(host) !== 0 ? host : own[0] ?? host;
}

async function probe({ host, port }: HostPort): Promise<"open" | "refused" | "silent"> {
  try {
    (await dialTcp({ hostname: host, port, signal: AbortSignal.timeout(PROBE_MS) })).close();
    return "open";
  } catch (error) {
    const isRefused = error instanceof Error &&
      error.cause instanceof Deno.errors.ConnectionRefused;
    return isRefused ? "refused" : "silent";
  }
}

function sharedRoutesOf(
  { config }: LiveNode,
  { kubeconfig, endpoints }: ClusterAccess,
): HostPort[] {
  const { endpoint = "", apiServerPort: port } = configFacts(parseDocuments(config));
  const url = URL.parse(endpoint);
  return [
    ...kubeconfig ? [kubeconfig] : [],
    ...url ? [{ host: url.hostname.replace(/^\[|\]$/g, ""), port: Number(url.port || 443) }] : [],
    ...endpoints.map((each) => ({ host: parseNodeAddress(each).host, port })),
  ];
}

/** The routes to try for a control plane. A refusal at its own address shows its API server down. */
async function routesOf(node: LiveNode, access: ClusterAccess): Promise<HostPort[]> {
  const { apiServerPort: port } = configFacts(parseDocuments(node.config));
  const own = { host: parseNodeAddress(node.address).host, port };
  const isDirect = node.via === undefined &&
    (own.host === ownAddressOf(node) || isIP(own.host) === 0) && await probe(own) !== "silent";
  if (isDirect) return [own];
  const shared = sharedRoutesOf(node, access);
  const results = await Promise.all(shared.map(probe));
  return (["open", "refused"] as const).flatMap((wanted) =>
    shared.filter((_, at) => results[at] === wanted)
  ).concat(own);
}

/** Dials the control planes by their own addresses, whatever port the caller assumes. */
export interface ApiRoutes extends KubernetesDialer {
  /** Finds the routes of the control planes that have none yet. */
  add(controlPlanes: readonly LiveNode[]): Promise<void>;
  /** The known control planes, as the endpoints of a target. */
  listEndpoints(): string[];
}

export function createApiRoutes(access: ClusterAccess): ApiRoutes {
  const known = new Map<string, readonly HostPort[]>();
  return {
    async add(controlPlanes) {
      const added = controlPlanes.filter((node) => !known.has(ownAddressOf(node)));
      await Promise.all(added.map(async (node) => {
        known.set(ownAddressOf(node), await routesOf(node, access));
      }));
    },
    listEndpoints: () => [...known.keys()].map((address) => `[${address}]:6443`),
    async dial(address, assumedPort, { signal }) {
      const failures: unknown[] = [];
      for (const { host, port } of known.get(address) ?? [{ host: address, port: assumedPort }]) {
        try {
          return await dialTcp({ hostname: host, port, ...signal && { signal } });
        } catch (error) {
          failures.push(error);
        }
      }
      throw failures[0];
    },
  };
}
