// SPDX-License-Identifier: AGPL-3.0-or-later

/** A Kubernetes proxy for tests, which play both its clients and its API servers. @module */

import { Buffer } from "node:buffer";
import type { AuditAction } from "../../../access/audit/event.ts";
import { tokenIdOf } from "../../../access/signature/bearer.ts";
import { ANONYMOUS } from "../../../access/permissions/principal.ts";
import { systemClock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { silentLogger } from "../../../lib/base/log.ts";
import { readBody } from "../../../lib/rpc/http1/body.ts";
import { type Framing, readHead, readUntil } from "../../../lib/rpc/http1/head.ts";
import { FrameReader } from "../../../lib/rpc/http2/frame_reader.ts";
import type { ByteStream } from "../../../lib/rpc/stream/stream.ts";
import { dialTcp, listenTcp } from "../../../lib/rpc/stream/tcp.ts";
import { writeAll } from "../../../lib/rpc/stream/write_all.ts";
import type { Admission } from "./admission.ts";
import { decideTokens, Decisions } from "./decisions.ts";
import { serveKubernetesProxy } from "./proxy.ts";

const hostname = "127.0.0.1";
/** An empty HTTP/1.1 response. */
export const OK = "HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n";
/** The headers of `kubectl exec`. */
export const UPGRADE = ["Connection: Upgrade", "Upgrade: SPDY/3.1"];

/** The head of a request with a token. */
export function request(line: string, token: string, ...fields: string[]): string {
  return [`${line} HTTP/1.1`, "Host: k", `Authorization: Bearer ${token}`, ...fields, "", ""].join(
    "\r\n",
  );
}

/** The test acts as both the client and the API server. */
function wireOf(stream: ByteStream) {
  const reader = new FrameReader(stream);
  return {
    stream,
    send: (text: string) => writeAll(stream, Buffer.from(text)),
    head: async () => Buffer.from(await readHead(reader, 1e6) ?? "", "latin1").toString(),
    until: (text: string) => readUntil(reader, text, 1e6),
    body: async (framing: Framing = "close") =>
      Buffer.concat(await Array.fromAsync(readBody(reader, framing), (part) => part.slice()))
        .toString(),
    close: () => stream.close(),
  };
}

/** The main thread, which decides by a table of each user's groups. */
function startAuthority(nowMs: () => number) {
  const table = new Map([["zoë", ["dev"]], ["ann", ["dev"]], ["bob", []], ["root", [
    "system:masters",
  ]]]);
  const generation = new Int32Array(1);
  const groups = {
    set(user: string, own: string[]) {
      table.set(user, own);
      Atomics.add(generation, 0, 1);
      return groups;
    },
    delete: (user: string) => table.delete(user) && Atomics.add(generation, 0, 1),
  };
  const admit = (id: string): Admission => {
    const [user, groups] = [...table].find(([name]) => tokenIdOf(encodeURI(name)) === id) ?? [];
    if (!user || !groups) throw new CodedError("unauthenticated", "The token is unknown");
    const cluster = user === "bob" ? "two" : "one";
    const principal = { ...ANONYMOUS, identity: user };
    return { principal, cluster, clusterUuid: cluster, user, groups, expiresMs: Infinity };
  };
  let hanging: Promise<void> | undefined;
  const decide = async (ids: readonly string[]) => {
    await hanging;
    return decideTokens(ids, admit, { generation, nowMs });
  };
  /** Stops answering, and returns the function that resumes. */
  const hang = (): () => void => {
    const { promise, resolve } = Promise.withResolvers<void>();
    hanging = promise;
    return resolve;
  };
  return { groups, hang, decisions: new Decisions({ decide, generation, nowMs }) };
}

/**
 * A token is its user's name; "bob" is in another cluster.
 *
 * @param protocol The protocol that the API servers choose if the proxy offers it.
 */
export function startProxy(protocol = "http/1.1", maxRequests = 2) {
  const { groups, hang, decisions } = startAuthority((): number => world.nowMs);
  const [front, back] = [listenTcp({ hostname, port: 0 }), listenTcp({ hostname, port: 0 })];
  const accepted = back[Symbol.asyncIterator]();
  const stop = new AbortController();
  const wires = new DisposableStack();
  const keep = (stream: ByteStream) => wires.adopt(wireOf(stream), (wire) => wire.close());
  const world = {
    groups,
    hang,
    events: [] as AuditAction[],
    dialled: [] as string[],
    failing: new Map<string, number>(),
    nowMs: 0,
  };
  const serving = serveKubernetesProxy(front, {
    decisions,
    record: ({ action }) => void world.events.push(action),
    planes: {
      findRoute: (cluster) =>
        Promise.resolve({
          cluster,
          endpoints: [`${cluster}-a`, `${cluster}-b`],
          credentials: { ca: "", cert: "", key: "" },
        }),
      connect: async ({ endpoints: [endpoint = ""] }, { alpn: offered }) => {
        world.dialled.push(endpoint);
        const stream = await dialTcp({ hostname, port: back.port });
        const alpn = offered?.includes(protocol) ? protocol : "http/1.1";
        return { endpoint, stream: Object.assign(stream, { alpn, peerCertificate: undefined }) };
      },
      failingSinceMs: (endpoint) => world.failing.get(endpoint),
    },
    maxRequests,
    clock: { ...systemClock, nowMs: () => world.nowMs },
    log: silentLogger,
    signal: stop.signal,
  });
  const ask = async (text: string) => {
    const client = keep(await dialTcp({ hostname, port: front.port }));
    await client.send(text);
    return client;
  };
  const accept = async () => keep((await accepted.next()).value.stream);
  return Object.assign(world, {
    ask,
    accept,
    /** A request over a connection of its own, up to the head of its reply. */
    begin: async (text: string, reply: string) => {
      const client = await ask(text);
      const server = await accept();
      const heard = await server.head();
      await server.send(reply);
      return { client, server, heard, answered: await client.head() };
    },
    [Symbol.asyncDispose]: async () => {
      stop.abort();
      await serving;
      wires.dispose();
      back.close();
    },
  });
}
