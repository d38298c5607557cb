// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads a cluster as `batuta check` does, and adds the boots of its nodes. @module */

import { createKubernetesCaller } from "../../../adapters/kubernetes/caller.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { systemClock as clock } from "../../../lib/base/clock.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { Secret } from "../../../lib/base/redact.ts";
import { issueClientCertificate } from "../../../server/start/kubernetes_certificate.ts";
import { configFacts, parseDocuments } from "../../../talos/config/documents.ts";
import { parseNodeAddress } from "../../../talos/direct.ts";
import { lacksControlPlanes, type LiveCluster, type LiveNode } from "../../check/live_cluster.ts";
import { readCluster } from "../../check/run.ts";
import type { ClusterAccess } from "../../ctl/adoption/access.ts";
import { mapNodes } from "../../ctl/map_nodes.ts";
import { attempt } from "../ending.ts";
import type { ApplyNode, Inspection } from "../ports.ts";
import { type ApiRoutes, createApiRoutes } from "./api_routes.ts";
import { readBootId } from "./boot.ts";
import { createRecords } from "./records.ts";

export interface Inspector extends Disposable {
  inspect(): Promise<Inspection>;
  readonly net: ApiRoutes;
}

const DIAL_MS = 5_000;

async function withBoot(live: LiveNode): Promise<ApplyNode | string> {
  const boot = await attempt(readBootId(live.session));
  if (boot instanceof Error) return `${live.name}: ${formatError(boot)}`;
  const isReady = live.isRunning && live.status.status?.ready === true;
  return { ...live, live, boot, isReady, schematic: live.image.schematic };
}

/** Machines with one UUID, as clones and cheap boards have, differ in their installations or boots. */
function withUniqueIds(nodes: readonly ApplyNode[]): ApplyNode[] {
  const byId = Map.groupBy(nodes, ({ id }) => id);
  return nodes.map((node) =>
    node.id !== "" && byId.get(node.id)?.length === 1
      ? node
      : { ...node, id: `${node.id}-${node.nodename}` }
  );
}

/** The quorum guard must know every member of etcd. */
function listMissing(cluster: LiveCluster): string[] {
  return lacksControlPlanes(cluster) && cluster.failures.length === 0
    ? ["a control plane is missing; pass all of them in --nodes"]
    : [];
}

async function findCaller({ address, live }: ApplyNode): Promise<string | undefined> {
  if (live?.via !== undefined) return undefined;
  const { host: hostname, port } = parseNodeAddress(address);
  try {
    const connection = await Deno.connect({ hostname, port, signal: AbortSignal.timeout(DIAL_MS) });
    connection.close();
    return connection.localAddr.hostname;
  } catch {
    return undefined;
  }
}

export function createInspector(access: ClusterAccess): Inspector {
  const net = createApiRoutes(access);
  const caller = createKubernetesCaller({ net, clock, issueClientCertificate });
  let trust: Omit<KubernetesTarget, "endpoints"> | undefined;
  const records = createRecords(caller, () => {
    if (trust === undefined) throw new CodedError("unavailable", "No control plane has answered");
    return { ...trust, endpoints: net.listEndpoints() };
  });
  const read = async (connections: DisposableStack): Promise<Inspection> => {
    const cluster = await readCluster(access, true, connections);
    const [results] = await Promise.all([
      mapNodes(cluster.nodes, withBoot),
      net.add(cluster.controlPlanes),
    ]);
    const { kubernetesCa: { crt, key } = {}, clusterName = "" } = configFacts(
      parseDocuments(cluster.controlPlanes[0]?.config ?? ""),
    );
    if (crt && key) trust ??= { cluster: clusterName, authority: { crt, key: new Secret(key) } };
    const silent = results.filter((each) => typeof each === "string");
    return {
      nodes: withUniqueIds(results.filter((each) => typeof each !== "string")),
      failures: [...cluster.failures, ...silent, ...listMissing(cluster)],
      list: cluster.list,
      records,
      findCaller,
    };
  };
  return {
    net,
    [Symbol.dispose]: () => caller.close(),
    inspect() {
      const connections = new DisposableStack();
      return read(connections).finally(() => connections.dispose());
    },
  };
}
