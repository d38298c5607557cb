// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Kubernetes proxy's connections to API servers.
 *
 * Each request impersonates its user, so different clients can reuse an HTTP/1.1 connection. An
 * HTTP/2 connection carries the requests of only one account, which therefore cannot delay or end
 * those of another.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { KubernetesCredentials } from "../../../adapters/kubernetes/caller.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import type { TlsStream } from "../../../lib/rpc/stream/tls.ts";
import type { Session } from "../../../lib/rpc/http2/session.ts";
import { hasRoom, startSession } from "../http/http2_session.ts";
import type { Admission } from "./admission.ts";
import { Peer } from "../http/peer.ts";

/** A connection to one control plane. */
interface Connection {
  readonly endpoint: string;
  readonly openedMs: number;
}

/** An HTTP/1.1 connection. */
export interface Upstream extends Connection {
  readonly peer: Peer;
  readonly clusterUuid: string;
}

/** The control planes of a cluster, and the proxy's credentials for them. */
export interface ClusterRoute extends Pick<KubernetesTarget, "cluster" | "endpoints"> {
  readonly credentials: KubernetesCredentials;
}

/** How control planes are found and reached. */
export interface UpstreamConnector {
  /** Called for each new connection, which therefore follows a CA rotation at once. */
  findRoute(cluster: string): Promise<ClusterRoute | undefined>;
  connect(
    route: ClusterRoute,
    options: { readonly signal: AbortSignal; readonly alpn: readonly string[] },
  ): Promise<{ readonly stream: TlsStream; readonly endpoint: string }>;
  /** Since when all probes of a control plane have failed. `undefined` if it is healthy. */
  failingSinceMs(endpoint: string): number | undefined;
}

const MAX_IDLE_PER_CLUSTER = 64;

/** Shorter than the API server's 90 s idle timeout, so no request uses a closing connection. */
const IDLE_MS = 30_000;

/** The API server checks at each request that the certificate of the handshake is still valid. */
const REUSED_FOR_MS = 3_600_000;

/**
 * Connections to a failing control plane are closed after this time, because a machine that lost
 * power closes nothing. Clients then restart their watches on another control plane.
 */
const GIVE_UP_AFTER_MS = 30_000;

/** After the clock was set back, the certificate of the handshake may not be valid yet. */
function isTooOld({ openedMs }: Connection, nowMs: number): boolean {
  return nowMs < openedMs || nowMs - openedMs > REUSED_FOR_MS;
}

/** The connections of all clusters. */
export class Upstreams {
  readonly #planes: UpstreamConnector;
  readonly #nowMs: () => number;
  readonly #all = new Set<Upstream>();
  /** Idle connections by cluster UUID, each with the time at which it became idle. */
  readonly #idle = new Map<string, Map<Upstream, number>>();
  /** HTTP/2 connections by cluster UUID and account. */
  readonly #sessions = new Map<string, Map<Session, Connection>>();
  /** The pending HTTP/2 dials, by the same key. */
  readonly #dials = new Map<string, Promise<Session | undefined>>();
  #turn = 0;

  constructor(planes: UpstreamConnector, nowMs: () => number) {
    this.#planes = planes;
    this.#nowMs = nowMs;
  }

  /** An idle HTTP/1.1 connection to a healthy control plane. */
  findIdle({ clusterUuid }: Admission): Upstream | undefined {
    return this.#idle.get(clusterUuid)?.keys().find(({ endpoint }) => !this.#isFailing(endpoint));
  }

  /** Takes the connection that {@linkcode findIdle} finds out of the pool. */
  take(admission: Admission): Upstream | undefined {
    const upstream = this.findIdle(admission);
    if (upstream !== undefined) this.#idle.get(upstream.clusterUuid)?.delete(upstream);
    return upstream;
  }

  /** An HTTP/2 connection to a healthy control plane that has room for another request. */
  findSession(admission: Admission): Session | undefined {
    for (const [session, { endpoint }] of this.#sessions.get(keyOf(admission)) ?? []) {
      if (hasRoom(session) && !this.#isFailing(endpoint)) return session;
    }
    return undefined;
  }

  /**
   * Opens an HTTP/2 connection, or waits for the one that is being opened. Returns `undefined` if
   * the server speaks only HTTP/1.1; that connection goes to the pool.
   */
  openSession(admission: Admission, signal: AbortSignal): Promise<Session | undefined> {
    const key = keyOf(admission);
    const dial = this.#dials.get(key) ??
      this.#openSession(admission, signal).finally(() => this.#dials.delete(key));
    this.#dials.set(key, dial);
    return dial;
  }

  async #openSession(admission: Admission, signal: AbortSignal): Promise<Session | undefined> {
    const { stream, endpoint } = await this.#connect(admission, signal, ["h2", "http/1.1"]);
    if (stream.alpn !== "h2") {
      this.give(this.#add(admission, stream, endpoint));
      return undefined;
    }
    const key = keyOf(admission);
    const sessions = this.#sessions.get(key) ?? new Map<Session, Connection>();
    const session = startSession(stream, { idleMs: IDLE_MS }, () => {
      sessions.delete(session);
      if (sessions.size === 0) this.#sessions.delete(key);
    });
    this.#sessions.set(key, sessions.set(session, { endpoint, openedMs: this.#nowMs() }));
    return session;
  }

  /** Opens an HTTP/1.1 connection. */
  async open(admission: Admission, signal: AbortSignal): Promise<Upstream> {
    const { stream, endpoint } = await this.#connect(admission, signal, ["http/1.1"]);
    return this.#add(admission, stream, endpoint);
  }

  #add({ clusterUuid }: Admission, stream: ByteStream, endpoint: string): Upstream {
    const upstream = { peer: new Peer(stream), endpoint, clusterUuid, openedMs: this.#nowMs() };
    this.#all.add(upstream);
    return upstream;
  }

  /** Connects round-robin. Control planes that fail their probes are tried last. */
  async #connect({ cluster }: Admission, signal: AbortSignal, alpn: readonly string[]) {
    const target = await this.#planes.findRoute(cluster);
    if (target === undefined) {
      throw new CodedError(
        "unavailable",
        `Cluster "${cluster}" has no control plane yet; see "${sh`batuta ctl cluster status ${cluster}`}"`,
      );
    }
    const first = this.#turn++ % target.endpoints.length;
    const endpoints = [...target.endpoints.slice(first), ...target.endpoints.slice(0, first)]
      .sort((a, b) => Number(this.#isFailing(a)) - Number(this.#isFailing(b)));
    return await this.#planes.connect({ ...target, endpoints }, { signal, alpn });
  }

  /** Returns a connection to the pool after a complete request. */
  give(upstream: Upstream): void {
    const idle = this.#idle.get(upstream.clusterUuid) ?? new Map<Upstream, number>();
    const nowMs = this.#nowMs();
    if (idle.size >= MAX_IDLE_PER_CLUSTER || isTooOld(upstream, nowMs)) {
      return this.drop(upstream);
    }
    this.#idle.set(upstream.clusterUuid, idle.set(upstream, nowMs));
    // Drop the connection on unexpected data or EOF, which must not reach the next client.
    void upstream.peer.hasMore().then(() => idle.has(upstream) && this.drop(upstream));
  }

  /** Closes a connection. */
  drop(upstream: Upstream): void {
    const idle = this.#idle.get(upstream.clusterUuid);
    idle?.delete(upstream);
    if (idle?.size === 0) this.#idle.delete(upstream.clusterUuid);
    this.#all.delete(upstream);
    upstream.peer.stream.close();
  }

  /** Closes idle connections and connections to failed control planes. */
  sweep(): void {
    const nowMs = this.#nowMs();
    for (const upstream of this.#all) {
      const idleMs = nowMs - (this.#idle.get(upstream.clusterUuid)?.get(upstream) ?? nowMs);
      if (idleMs > IDLE_MS || this.#hasFailed(upstream, nowMs)) this.drop(upstream);
    }
    for (const sessions of this.#sessions.values()) {
      for (const [session, connection] of sessions) {
        const isOld = isTooOld(connection, nowMs);
        if (this.#hasFailed(connection, nowMs)) session.close();
        else if (isOld || this.#isFailing(connection.endpoint)) session.drain();
      }
    }
  }

  /** Closes all connections. */
  close(): void {
    for (const upstream of this.#all) this.drop(upstream);
    for (const sessions of this.#sessions.values()) {
      for (const session of sessions.keys()) session.close();
    }
  }

  #hasFailed({ endpoint, openedMs }: Connection, nowMs: number): boolean {
    const sinceMs = Math.max(openedMs, this.#planes.failingSinceMs(endpoint) ?? nowMs);
    return nowMs - sinceMs > GIVE_UP_AFTER_MS;
  }

  #isFailing(endpoint: string): boolean {
    return this.#planes.failingSinceMs(endpoint) !== undefined;
  }
}

function keyOf({ clusterUuid, principal }: Admission): string {
  return `${clusterUuid} ${principal.identity}`;
}
