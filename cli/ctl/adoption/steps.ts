// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Carries out an adoption: resources first, then the nodes, then the unlock. Each step starts from
 * the present state of the server and the nodes, so a repeated command continues.
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { SERVER_TUNNEL_ADDRESS } from "../../../lib/base/tunnel.ts";
import { findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { REMOVED_BY_UNLOCK } from "../../../resources/cluster/adoption.ts";
import { LoadBalancerConfig } from "../../../resources/cluster/cluster_endpoint.ts";
import { hostOf } from "../../../talos/config/generate/input.ts";
import { type ReadNode, roleOf } from "./nodes.ts";
import { joinDocumentsOf, type TunnelOptions } from "./prepare.ts";
import { type Adoption, writeJoinToken, writeResources } from "./resources.ts";
import { writeSecrets } from "./secrets.ts";
import { type AdoptingServer, waitUntil } from "./server.ts";
import { verifyOnServer } from "./verify.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { connectNodes } from "./connect_nodes.ts";

/** Whether the cluster was managed by another server, whose load balancer is its endpoint. */
export function usesBalancer({ endpoint }: Pick<Adoption, "endpoint">): boolean {
  return hostOf(endpoint) === SERVER_TUNNEL_ADDRESS;
}

/** Workers go first, unless they need the control planes behind the server's load balancer. */
export function inConnectionOrder(nodes: readonly ReadNode[]): ReadNode[] {
  const { worker = [], controlplane = [] } = Object.groupBy(nodes, roleOf);
  const { endpoint = "" } = configFacts(parseDocuments(controlplane[0]?.config ?? ""));
  return usesBalancer({ endpoint }) ? [...controlplane, ...worker] : [...worker, ...controlplane];
}

/** Checks that the server's load balancer serves the endpoint that the cluster had elsewhere. */
export async function checkBalancer(
  server: AdoptingServer,
  { name, endpoint }: Pick<Adoption, "name" | "endpoint">,
): Promise<void> {
  await waitUntil(server, async (state) => {
    const balancer = await findResource(state, LoadBalancerConfig, name);
    if (balancer === undefined) return "the cluster has no load balancer yet";
    if (balancer.spec.siderolinkEndpoint === endpoint) return undefined;
    throw new CodedError(
      "failedPrecondition",
      `Cannot serve the endpoint ${endpoint}: another cluster has its port, or the port is outside ` +
        "loadBalancer.portRange in the server's configuration",
    );
  });
}

/** The server refuses an unlock while it compares a newer configuration, so this retries. */
function unlock(server: AdoptingServer, name: string): Promise<void> {
  return waitUntil(server, async (state) => {
    const stored = await findResource(state, Cluster, name);
    if (stored === undefined) throw new CodedError("notFound", `Cluster "${name}" was deleted`);
    const annotations = { ...stored.metadata.annotations };
    for (const annotation of REMOVED_BY_UNLOCK) delete annotations[annotation];
    try {
      await replaceResource(server.state, Cluster, stored, { spec: stored.spec, annotations });
    } catch (error) {
      if (codeOf(error) !== "conflict" && codeOf(error) !== "invalidArgument") throw error;
      return formatError(error);
    }
  });
}

/** Adopts a cluster by a plan without blockers. */
export async function executeAdoption(
  server: AdoptingServer,
  adoption: Adoption,
  options: TunnelOptions & { readonly keepLocked?: boolean },
): Promise<void> {
  const { state, say } = server;
  await writeResources(
    state,
    adoption,
    () => writeSecrets(server.channel, adoption.name, adoption.secrets),
  );
  const join = await joinDocumentsOf(state, await writeJoinToken(state, adoption), options);
  say("the cluster is stored on the server, and locked");
  if (usesBalancer(adoption)) await checkBalancer(server, adoption);
  await connectNodes(server, inConnectionOrder(adoption.machines).map((node) => ({ node, join })));
  await verifyOnServer(server, adoption);
  say("the server generates the configurations that the nodes run");
  if (options.keepLocked) return;
  await unlock(server, adoption.name);
  say("the cluster is unlocked");
}
