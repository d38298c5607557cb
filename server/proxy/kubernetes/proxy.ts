// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Kubernetes API of every cluster on one port; the token of a request names the cluster.
 *
 * It speaks HTTP/1.1 only, to which clients fall back by themselves: a head is read and written
 * anew, and bodies and upgraded connections pass as bytes.
 *
 * @module
 */

import { tokenIdOf } from "../../../access/issuer/tokens.ts";
import type { Clock } from "../../../base/clock.ts";
import { CodedError, codeOf } from "../../../base/errors.ts";
import type { Logger } from "../../../base/log.ts";
import {
  findField,
  formatHead,
  hasToken,
  malformed,
  parseRequestHead,
  readHead,
  type RequestHead,
} from "../../../rpc/http1/head.ts";
import type { IncomingStream, StreamListener } from "../../../rpc/stream/stream.ts";
import { writeAll } from "../../../rpc/stream/write_all.ts";
import type { Gate } from "../../api/gate.ts";
import type { Admission } from "./admission.ts";
import { accessOf, callerOf, refusalOf } from "./deeds.ts";
import { exchange } from "./exchange.ts";
import { forwardedFields } from "./headers.ts";
import { Peer } from "./peer.ts";
import { formatRefusal } from "./refusal.ts";
import { type ControlPlanes, type Upstream, Upstreams } from "./upstreams.ts";

/** Options of {@linkcode serveKubernetesProxy}. */
export interface KubernetesProxyOptions {
  /** Judges a token by its ID, as things stand. */
  readonly admit: (tokenId: string) => Admission;
  readonly gate: Pick<Gate, "audit">;
  readonly planes: ControlPlanes;
  /** How many requests one account may have open. */
  readonly maxRequests: number;
  readonly clock: Clock;
  readonly log: Logger;
  readonly signal: AbortSignal;
}

/** The connection of a client. */
interface Client {
  readonly peer: Peer;
  readonly remoteAddress: string;
  /** When it is closed, unless a request is admitted before. */
  deadlineMs: number;
  /** What its open request was let in with. */
  open: { readonly tokenId: string; readonly admission: Admission } | undefined;
  upstream: Upstream | undefined;
  isEnded: boolean;
}

/** The command of `kubectl exec` stands in the query. */
const MAX_HEAD_BYTES = 128 * 1024;

/** Connections that have shown no good token yet; the oldest makes room. */
const MAX_STRANGERS = 512;

const MAX_CLIENTS = 20_000;
const FIRST_REQUEST_MS = 10_000;

/** More than the 90 s after which Go's clients close. */
const IDLE_MS = 120_000;

/** For a client to read the last reply: closing on unread bytes would take that along. */
const LINGER_MS = 1_000;

const REVIEW_MS = 250;

/** Serves until the signal aborts, and then closes the listener and all connections. */
export function serveKubernetesProxy(
  listener: StreamListener,
  options: KubernetesProxyOptions,
): Promise<void> {
  return new KubernetesProxy(options).serve(listener);
}

class KubernetesProxy {
  readonly #options: KubernetesProxyOptions;
  readonly #upstreams: Upstreams;
  readonly #clients = new Map<Client, Promise<void>>();
  readonly #strangers = new Set<Client>();
  /** Open requests by identity. */
  readonly #requests = new Map<string, number>();

  constructor(options: KubernetesProxyOptions) {
    this.#options = options;
    this.#upstreams = new Upstreams(options.planes, () => options.clock.nowMs());
  }

  async serve(listener: StreamListener): Promise<void> {
    const { clock, signal } = this.#options;
    const accepting = (async () => {
      for await (const incoming of listener) this.#accept(incoming);
    })();
    while (!signal.aborted) {
      this.#review();
      await clock.sleep(REVIEW_MS, signal);
    }
    listener.close();
    await accepting;
    for (const client of this.#clients.keys()) this.#end(client);
    await Promise.all(this.#clients.values());
    this.#upstreams.close();
  }

  #accept({ stream, remoteAddress }: IncomingStream): void {
    if (this.#clients.size >= MAX_CLIENTS) return stream.close();
    const [oldest] = this.#strangers;
    if (oldest !== undefined && this.#strangers.size >= MAX_STRANGERS) this.#end(oldest);
    const client: Client = {
      peer: new Peer(stream),
      remoteAddress,
      deadlineMs: this.#options.clock.nowMs() + FIRST_REQUEST_MS,
      open: undefined,
      upstream: undefined,
      isEnded: false,
    };
    this.#strangers.add(client);
    // It fails only where the client is gone, and nobody is left to tell.
    const served = this.#converse(client).catch(() => {}).then(() => {
      this.#end(client);
      this.#clients.delete(client);
    });
    this.#clients.set(client, served);
  }

  #end(client: Client): void {
    client.isEnded = true;
    this.#strangers.delete(client);
    client.peer.stream.close();
    client.upstream?.peer.stream.close();
  }

  /** Ends who is silent, and requests that would not be let in with the same groups any more. */
  #review(): void {
    const { admit, clock } = this.#options;
    const nowMs = clock.nowMs();
    const judged = new Map<string, Admission>();
    const stillHolds = (tokenId: string, before: Admission): boolean => {
      try {
        const current = judged.get(tokenId) ?? admit(tokenId);
        judged.set(tokenId, current);
        return before.groups.every((group) => current.groups.includes(group));
      } catch {
        return false;
      }
    };
    for (const client of this.#clients.keys()) {
      const { open, deadlineMs } = client;
      if (open ? !stillHolds(open.tokenId, open.admission) : nowMs > deadlineMs) this.#end(client);
    }
    this.#upstreams.sweep();
  }

  async #converse(client: Client): Promise<void> {
    const { clock, log } = this.#options;
    const { peer } = client;
    let refusal: Uint8Array | undefined;
    try {
      while (await peer.hasMore()) {
        const text = await readHead(peer.reader, MAX_HEAD_BYTES).catch((error) => {
          if (codeOf(error) === "resourceExhausted") {
            throw malformed(`its head is longer than ${MAX_HEAD_BYTES} bytes`);
          }
        });
        if (typeof text !== "string") return;
        const head = parseRequestHead(text);
        if (!await this.#answer(client, head) || !head.keepAlive) break;
      }
    } catch (error) {
      if (codeOf(error) === undefined) log.error("kubernetes proxy failed", { error });
      refusal = formatRefusal(error);
    }
    client.deadlineMs = clock.nowMs() + LINGER_MS;
    if (refusal !== undefined) await writeAll(peer.stream, refusal);
    await peer.finish();
  }

  /** Returns whether another request may follow. */
  async #answer(client: Client, head: RequestHead): Promise<boolean> {
    const { clock, maxRequests } = this.#options;
    const token = /^bearer +(\S+)$/i.exec(findField(head.fields, "authorization") ?? "")?.[1];
    if (token === undefined) throw new CodedError("unauthenticated", "The request has no token");
    const tokenId = tokenIdOf(token);
    const admission = this.#admit(client, head, tokenId);
    this.#strangers.delete(client);
    if (!head.target.startsWith("/")) throw malformed("its target is no path");
    const { identity } = admission.principal;
    const count = this.#requests.get(identity) ?? 0;
    if (count >= maxRequests) {
      throw new CodedError(
        "resourceExhausted",
        `"${identity}" has ${count} requests open, all that kubernetesProxy.maxRequests allows`,
      );
    }
    this.#requests.set(identity, count + 1);
    client.open = { tokenId, admission };
    try {
      return await this.#forward(client, head, admission);
    } finally {
      client.open = undefined;
      client.deadlineMs = clock.nowMs() + IDLE_MS;
      const left = (this.#requests.get(identity) ?? 1) - 1;
      if (left === 0) this.#requests.delete(identity);
      else this.#requests.set(identity, left);
    }
  }

  async #forward(client: Client, head: RequestHead, admission: Admission): Promise<boolean> {
    const fields = forwardedFields(head, admission, client.remoteAddress);
    const forwarded = formatHead(`${head.method} ${head.target} HTTP/1.1`, fields);
    if (hasToken(head.fields, "expect", "100-continue")) {
      await writeAll(client.peer.stream, formatHead("HTTP/1.1 100 Continue", []));
    }
    const over = async (upstream: Upstream): Promise<boolean> => {
      let isClean = false;
      client.upstream = upstream;
      try {
        return isClean = !client.isEnded &&
          await exchange(client.peer, upstream.peer, head, forwarded);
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
      // Its machine may have rebooted unseen. Only what changes nothing may be heard twice.
      const isRead = head.method === "GET" && head.framing === 0 && !findField(fields, "upgrade");
      if (!isRead) throw error;
    }
    return await over(await this.#upstreams.open(admission, this.#options.signal));
  }

  #admit(client: Client, head: RequestHead, tokenId: string): Admission {
    const { admit, gate } = this.#options;
    const caller = callerOf(head, client.remoteAddress);
    try {
      const admission = admit(tokenId);
      gate.audit(caller, admission.principal, accessOf(head, tokenId, admission));
      return admission;
    } catch (error) {
      gate.audit(caller, undefined, refusalOf(head, tokenId, error));
      throw error;
    }
  }
}
