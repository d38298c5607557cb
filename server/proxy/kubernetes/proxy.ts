// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Serves the Kubernetes API of every cluster on one port. The request's token identifies the
 * cluster.
 *
 * Clients speak HTTP/1.1, to which they fall back automatically. Headers are parsed and rewritten;
 * bodies and upgraded connections are forwarded as bytes. Reads and watches share HTTP/2 connections
 * to the API server. Writes and upgrades, which cannot be repeated, get an HTTP/1.1 connection each.
 *
 * The proxy has an administrator's certificate, so every request impersonates its user, and raw
 * bytes flow only after the API server has accepted an upgrade. Tokens carry no permissions; a
 * request starts, and its bytes flow, only under a current decision of the authorizer.
 *
 * @module
 */

import { tokenIdOf } from "../../../access/signature/bearer.ts";
import { andThen, type Awaitable } from "../../../lib/base/awaitable.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import type { Logger } from "../../../lib/base/log.ts";
import {
  findField,
  formatHead,
  hasToken,
  malformed,
  type RequestHead,
} from "../../../lib/rpc/http1/head.ts";
import type { Session } from "../../../lib/rpc/http2/session.ts";
import type { StreamListener } from "../../../lib/rpc/stream/stream.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import type { Admission } from "./admission.ts";
import { accessOf, eventOf, refusalOf, type RequestEvent } from "./audit_events.ts";
import type { Decisions } from "./decisions.ts";
import { exchange } from "../http/exchange.ts";
import { http2Fields, type Outcome, relay } from "../http/http2_exchange.ts";
import { hasRoom } from "../http/http2_session.ts";
import { forwardedFields } from "./headers.ts";
import { type ProxyClient, ProxyClients } from "../http/clients.ts";
import { formatRefusal } from "./refusal.ts";
import { type Upstream, type UpstreamConnector, Upstreams } from "./upstreams.ts";

export interface KubernetesProxyOptions {
  readonly decisions: Decisions;
  /** Receives the audit event of each request that has a token. */
  readonly record: (event: RequestEvent) => void;
  readonly planes: UpstreamConnector;
  /** How many requests one account may have open. */
  readonly maxRequests: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** The authorization of an open request. */
interface Pass {
  readonly tokenId: string;
  readonly admission: Admission;
}

type Client = ProxyClient<Pass>;

const BACKEND = { name: "The Kubernetes API" };

/** Serves until the signal aborts, and then closes the listener and all connections. */
export function serveKubernetesProxy(
  listener: StreamListener,
  options: KubernetesProxyOptions,
): Promise<void> {
  return new KubernetesProxy(options).serve(listener);
}

/** An open request may continue while its token is valid and keeps all its groups. */
function covers(current: Admission | undefined, { groups }: Admission): boolean {
  return current !== undefined && groups.every((group) => current.groups.includes(group));
}

class KubernetesProxy {
  readonly #options: KubernetesProxyOptions;
  readonly #upstreams: Upstreams;
  /** Open requests by identity. */
  readonly #requests = new Map<string, number>();
  #reviewedMs = 0;

  constructor(options: KubernetesProxyOptions) {
    this.#options = options;
    this.#upstreams = new Upstreams(options.planes, () => options.clock.nowMs());
  }

  async serve(listener: StreamListener): Promise<void> {
    await new ProxyClients<Pass>({
      ...this.#options,
      admit: (client, head) => this.#enter(client, head),
      answer: (client, head, { admission }) => this.#answer(client, head, admission),
      review: () => this.#review(),
      confirm: ({ tokenId, admission }) =>
        andThen(this.#options.decisions.admit(tokenId), (current) => covers(current, admission)),
      formatRefusal,
    }).serve(listener);
    this.#upstreams.close();
  }

  #review(): (pass: Pass) => boolean {
    const { decisions, clock } = this.#options;
    this.#upstreams.sweep();
    // The last review marked the tokens of open requests as used, however long ago it ran.
    decisions.renew(this.#reviewedMs);
    this.#reviewedMs = clock.nowMs();
    return ({ tokenId, admission }) => covers(decisions.findLast(tokenId), admission);
  }

  #enter({ remoteAddress }: Client, head: RequestHead): Awaitable<Pass> {
    const token = /^bearer +(\S+)$/i.exec(findField(head.fields, "authorization") ?? "")?.[1];
    if (token === undefined) {
      throw new CodedError(
        "unauthenticated",
        "The request has no token: the Kubernetes proxy requires a bearer token in the Authorization header",
      );
    }
    const tokenId = tokenIdOf(token);
    const { decisions, record } = this.#options;
    const enter = (admission: Admission): Pass => {
      record(eventOf(head, remoteAddress, admission.principal, accessOf(head, tokenId, admission)));
      return { tokenId, admission };
    };
    const decision = decisions.admit(tokenId);
    if (!(decision instanceof Promise)) return enter(decision);
    return decision.then(enter, (error) => {
      record(eventOf(head, remoteAddress, undefined, refusalOf(head, tokenId, error)));
      throw error;
    });
  }

  /** Returns whether another request may follow. */
  async #answer(client: Client, head: RequestHead, admission: Admission): Promise<boolean> {
    const { maxRequests } = this.#options;
    if (!head.target.startsWith("/")) throw malformed("the request target must start with /");
    const { identity } = admission.principal;
    const count = this.#requests.get(identity) ?? 0;
    if (count >= maxRequests) {
      throw new CodedError(
        "resourceExhausted",
        `"${identity}" has ${count} requests open, which is the limit set by kubernetesProxy.maxRequests`,
      );
    }
    this.#requests.set(identity, count + 1);
    try {
      return await this.#forward(client, head, admission);
    } finally {
      const left = (this.#requests.get(identity) ?? 1) - 1;
      if (left === 0) this.#requests.delete(identity);
      else this.#requests.set(identity, left);
    }
  }

  async #forward(client: Client, head: RequestHead, admission: Admission): Promise<boolean> {
    const fields = forwardedFields(head, admission, client.remoteAddress);
    if (hasToken(head.fields, "expect", "100-continue")) {
      await writeAll(client.peer.stream, formatHead("HTTP/1.1 100 Continue", []));
    }
    const isRead = head.method === "GET" && head.framing === 0 && !findField(fields, "upgrade");
    const session = isRead ? this.#upstreams.findSession(admission) : undefined;
    const mustDial = session === undefined && this.#upstreams.findIdle(admission) === undefined;
    const request = isRead && (session || mustDial) && http2Fields(head, fields);
    if (request) {
      const outcome = await this.#multiplex(client, request, admission, session);
      if (outcome !== "unanswered") return outcome === "complete";
    }
    const forwarded = formatHead(`${head.method} ${head.target} HTTP/1.1`, fields);
    const over = async (upstream: Upstream): Promise<boolean> => {
      let isClean = false;
      client.upstream = upstream.peer;
      try {
        return isClean = !client.isEnded &&
          await exchange(client.peer, upstream.peer, head, forwarded, BACKEND);
      } finally {
        client.upstream = undefined;
        if (isClean) this.#upstreams.give(upstream);
        else this.#upstreams.drop(upstream);
      }
    };
    const kept = this.#upstreams.take(admission);
    try {
      if (kept !== undefined) return await over(kept);
    } catch (error) {
      // The control plane may have rebooted unnoticed. Only read-only requests are retried.
      if (!isRead || mustDial) throw error;
    }
    return await over(await this.#upstreams.open(admission, this.#options.signal));
  }

  /** Sends a read over HTTP/2. If that leaves it unanswered, it is sent over HTTP/1.1. */
  async #multiplex(
    client: Client,
    request: readonly string[],
    admission: Admission,
    session: Session | undefined,
  ): Promise<Outcome> {
    // Other requests that waited for the same connection may fill it first.
    while (session === undefined || !hasRoom(session)) {
      session = await this.#upstreams.openSession(admission, this.#options.signal);
      if (session === undefined || session.draining) return "unanswered";
    }
    return await relay(client, session, request);
  }
}
