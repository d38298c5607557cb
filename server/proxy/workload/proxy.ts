// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the exposed services of all clusters on one port, over HTTP and WebSocket. The host name
 * selects the service.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { STATUS_CODES } from "node:http";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, type ErrorCode, formatError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import type { KubernetesDialer } from "../../../adapters/kubernetes/caller.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { Metadata } from "../../../lib/rpc/grpc/metadata.ts";
import {
  findField,
  formatHead,
  hasToken,
  malformed,
  type RequestHead,
} from "../../../lib/rpc/http1/head.ts";
import type { StreamListener } from "../../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import { type ProxyClient, ProxyClients } from "../http/clients.ts";
import { exchange } from "../http/exchange.ts";
import { Peer } from "../http/peer.ts";
import { fieldsForService, headForBrowser, refuseOtherOrigins } from "./headers.ts";
import { type AuthorizedRequest, type Workload, WorkloadAuthenticator } from "./authenticator.ts";

export interface WorkloadProxyOptions {
  readonly visits: WorkloadAuthenticator;
  readonly state: StateView;
  readonly net: KubernetesDialer;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

const BACKEND = { name: "The service", rewrite: headForBrowser };
const DIAL_MS = 3_000;
const MAX_DIALS = 4;

const STATUSES: Partial<Record<ErrorCode, number>> = {
  invalidArgument: 400,
  unauthenticated: 401,
  permissionDenied: 403,
  notFound: 404,
  unavailable: 502,
};

/** Serves until the signal aborts. */
export function serveWorkloadProxy(
  listener: StreamListener,
  options: WorkloadProxyOptions,
): Promise<void> {
  const { visits } = options;
  // A reverse proxy in front sends the requests of several hosts over one connection.
  const servedBy = new WeakMap<Peer, string>();
  return new ProxyClients<AuthorizedRequest>({
    ...options,
    admit: (_client, head) => admit(visits, head),
    review: () => (visit) => visits.holds(visit),
    formatRefusal: (error) => {
      const status = STATUSES[codeOf(error) ?? "internal"];
      return formatReply(status ?? 500, status ? formatError(error) : "The proxy failed");
    },
    answer: async (client, head, visit) => {
      const key = `${visit.id} ${visit.port}`;
      // The service may have closed the idle connection. Only read-only requests are retried.
      const mayRepeat = head.method === "GET" && head.framing === 0 &&
        !findField(head.fields, "upgrade");
      if (client.upstream !== undefined && mayRepeat && servedBy.get(client.upstream) === key) {
        const isClean = await forward(client, client.upstream, head, visit).catch(() => undefined);
        if (isClean !== undefined) return isClean;
      }
      client.upstream?.stream.close();
      client.upstream = await dial(visit, options);
      servedBy.set(client.upstream, key);
      return !client.isEnded && await forward(client, client.upstream, head, visit);
    },
  }).serve(listener);
}

function admit(visits: WorkloadAuthenticator, head: RequestHead): AuthorizedRequest | Uint8Array {
  const { method, target, fields } = head;
  if (!target.startsWith("/")) throw malformed("the request target must start with /");
  const verdict = visits.admit(findField(fields, "host") ?? "", target, {
    metadata: new Metadata([...fields]),
  });
  if (!("location" in verdict)) {
    refuseOtherOrigins(head, verdict.origin);
    return verdict;
  }
  if (method !== "GET" || findField(fields, "upgrade")) {
    throw new CodedError(
      "unauthenticated",
      "You are not signed in: reload the page to sign in to this exposed Service",
    );
  }
  return formatReply(303, "", ["location", verdict.location, "set-cookie", verdict.cookie]);
}

async function forward(
  client: ProxyClient<AuthorizedRequest>,
  upstream: Peer,
  head: RequestHead,
  { origin }: AuthorizedRequest,
): Promise<boolean> {
  if (hasToken(head.fields, "expect", "100-continue")) {
    await writeAll(client.peer.stream, formatHead("HTTP/1.1 100 Continue", []));
  }
  const forwarded = formatHead(
    `${head.method} ${head.target} HTTP/1.1`,
    fieldsForService(head, origin, client.remoteAddress),
  );
  return await exchange(client.peer, upstream, head, forwarded, BACKEND);
}

/** Connects to the service through any cluster machine: ready machines first, in random order. */
async function dial(
  { cluster, port }: Workload,
  { state, net }: WorkloadProxyOptions,
): Promise<Peer> {
  const machines = listResources(state, ClusterMachineStatus, {
    [LABEL_CLUSTER]: cluster,
    [LABEL_CONNECTED]: "",
  })
    .map(({ spec }) => ({
      address: spec.managementAddress,
      rank: Math.random() - Number(spec.ready),
    }))
    .sort((a, b) => a.rank - b.rank);
  for (const { address } of machines.slice(0, MAX_DIALS)) {
    const stream = await net.dial(address, port, { signal: AbortSignal.timeout(DIAL_MS) }).catch(
      () => undefined,
    );
    if (stream !== undefined) return new Peer(stream);
  }
  const advice = machines.length === 0
    ? "none is connected"
    : "see the pods of kube-system/batuta-service-exposer";
  throw new CodedError(
    "unavailable",
    `No machine of cluster "${cluster}" answers on the exposed Service's port ${port}: ${advice}`,
  );
}

function formatReply(status: number, text: string, more: readonly string[] = []): Uint8Array {
  const body = Buffer.from(`${text}\n`);
  const fields = Object.entries({
    "content-type": "text/plain; charset=utf-8",
    "content-length": String(body.length),
    "x-content-type-options": "nosniff",
    "cache-control": "no-store",
    connection: "close",
  });
  return Buffer.concat([
    formatHead(`HTTP/1.1 ${status} ${STATUS_CODES[status]}`, [...fields.flat(), ...more]),
    body,
  ]);
}
