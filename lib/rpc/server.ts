// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The gRPC server. It serves a listener or a single stream, and plain HTTP routes on the same port.
 *
 * @module
 */

import type { Logger } from "../base/log.ts";
import { FrameReader } from "./http2/frame_reader.ts";
import { PREFACE } from "./http2/frames.ts";
import type { H2Stream } from "./http2/h2_stream.ts";
import { type HeaderBlock, Known } from "./http2/hpack_decoder.ts";
import { beginExchange, type Gateway, isForGateway } from "./http1/gateway.ts";
import { findField } from "./http1/head.ts";
import { serveHttp1 } from "./http1/http1.ts";
import { answerHttp2 } from "./http1/over_http2.ts";
import type { HttpRoutes } from "./http1/routes.ts";
import { type Limits, withLimits } from "./http2/limits.ts";
import type { CallEnvironment, CallObserver, Interceptor } from "./grpc/call_observer.ts";
import { refuseCall } from "./grpc/reply_headers.ts";
import { ServerCall } from "./grpc/server_call.ts";
import type { Service, ServiceMethod } from "./grpc/service.ts";
import type { CallStream } from "./grpc/call_stream.ts";
import { Metadata } from "./grpc/metadata.ts";
import { isGrpcWeb, type WebCarrier, webStream } from "./grpc/web.ts";
import { BufferAccount, type BufferBudget } from "./http2/buffer_account.ts";
import { Session } from "./http2/session.ts";
import { Code } from "./grpc/status.ts";
import type { IncomingStream, StreamListener } from "./stream/stream.ts";
import { peerTimeout } from "./stream/timers.ts";
import type { TlsStream } from "./stream/tls.ts";
import { yieldIfBusy } from "./stream/fair_scheduling.ts";

export interface RpcServerOptions {
  readonly services: readonly Service[];
  /**
   * Services proxied to a backend. If one of `services` has the same path, these receive only the
   * calls whose metadata has this key and value.
   */
  readonly divert?: {
    readonly key: string;
    readonly value: string;
    readonly services: readonly Service[];
  };
  /** Plain HTTP routes, served over HTTP/1.1 and HTTP/2. */
  readonly http?: HttpRoutes;
  /** Takes the requests under its prefix, before the routes. Over HTTP/1.1 it needs `web`. */
  readonly gateway?: Gateway;
  /** Enables gRPC-web over HTTP/1.1 and HTTP/2, and returns extra response headers for a call. */
  readonly web?: (request: Metadata) => Readonly<Record<string, string>>;
  readonly log: Logger;
  readonly limits?: Partial<Limits>;
  readonly observer?: CallObserver;
  /** Run in order before every handler. */
  readonly interceptors?: readonly Interceptor[];
}

/** A running server. */
export interface RpcServer {
  /** Serves the connections of a listener until the listener is closed. */
  serve(listener: StreamListener): Promise<void>;
  /** Serves one stream until it ends. Never rejects. */
  handle(incoming: IncomingStream): Promise<void>;
  /** Stops accepting calls, waits up to `timeoutMs` for running calls, and closes everything. */
  drain(timeoutMs: number): Promise<void>;
  /** Closes everything at once. */
  close(): void;
}

interface Connection {
  readonly incoming: IncomingStream;
  session: Session | undefined;
}

/** Creates a server. Throws `TypeError` when two services have the same method. */
export function createRpcServer(options: RpcServerOptions): RpcServer {
  return new Server(options);
}

class Server implements RpcServer {
  readonly #options: RpcServerOptions;
  readonly #limits: Limits;
  readonly #methods = new Map<string, ServiceMethod>();
  readonly #diverted: ReadonlyMap<string, ServiceMethod>;
  readonly #serviceNames: ReadonlySet<string>;
  readonly #connections = new Set<Connection>();
  readonly #perPeer = new Map<string, number>();
  readonly #listeners = new Set<StreamListener>();
  readonly #budget: BufferBudget;
  readonly #waiters: (() => void)[] = [];
  #closing = false;

  constructor(options: RpcServerOptions) {
    this.#options = options;
    this.#limits = withLimits(options.limits);
    this.#budget = {
      heldBytes: 0,
      maxHeldBytes: this.#limits.maxTotalBufferBytes,
      unsentBytes: 0,
      maxUnsentBytes: this.#limits.maxTotalUnsentBytes,
    };
    const diverted = options.divert?.services ?? [];
    this.#diverted = new Map(
      diverted.flatMap(({ methods }) => methods).map((method) => [method.path, method]),
    );
    this.#serviceNames = new Set([...options.services, ...diverted].map(({ name }) => name));
    for (const method of options.services.flatMap(({ methods }) => methods)) {
      if (this.#methods.has(method.path)) {
        throw new TypeError(`Cannot create the server: "${method.path}" is registered twice`);
      }
      this.#methods.set(method.path, method);
    }
  }

  async serve(listener: StreamListener): Promise<void> {
    this.#listeners.add(listener);
    try {
      for await (const incoming of listener) void this.handle(incoming);
    } finally {
      this.#listeners.delete(listener);
    }
  }

  async handle(incoming: IncomingStream): Promise<void> {
    const { stream, remoteAddress } = incoming;
    const ofPeer = this.#perPeer.get(remoteAddress) ?? 0;
    if (
      this.#closing || this.#connections.size >= this.#limits.maxConnections ||
      ofPeer >= this.#limits.maxConnectionsPerPeer
    ) return stream.close();
    this.#perPeer.set(remoteAddress, ofPeer + 1);
    const connection: Connection = { incoming, session: undefined };
    this.#connections.add(connection);
    try {
      await this.#run(connection);
    } catch (error) {
      // Only an internal error reaches this point. One connection must not crash the process.
      this.#options.log.error("rpc connection failed", { address: remoteAddress, error });
    } finally {
      stream.close();
      this.#connections.delete(connection);
      const left = (this.#perPeer.get(remoteAddress) ?? 1) - 1;
      if (left === 0) this.#perPeer.delete(remoteAddress);
      else this.#perPeer.set(remoteAddress, left);
      if (this.#connections.size === 0) this.#waiters.splice(0).forEach((resolve) => resolve());
    }
  }

  async drain(timeoutMs: number): Promise<void> {
    this.#closing = true;
    for (const listener of this.#listeners) listener.close();
    for (const { session, incoming } of this.#connections) {
      if (session === undefined) incoming.stream.close();
      else session.drain();
    }
    if (this.#connections.size > 0) {
      await new Promise<void>((resolve) => {
        const timer = setTimeout(resolve, timeoutMs);
        this.#waiters.push(() => {
          clearTimeout(timer);
          resolve();
        });
      });
    }
    this.close();
  }

  close(): void {
    this.#closing = true;
    for (const listener of this.#listeners) listener.close();
    for (const { session, incoming } of this.#connections) {
      session?.close();
      incoming.stream.close();
    }
  }

  async #run(connection: Connection): Promise<void> {
    const { stream, remoteAddress, remotePort } = connection.incoming;
    const reader = new FrameReader(stream);
    const protocol = await this.#sniff(connection, reader);
    const turn = yieldIfBusy();
    if (turn !== undefined) await turn;
    if (protocol === undefined) return reader.release();
    const environment: CallEnvironment = {
      log: this.#options.log,
      observer: this.#options.observer ?? {},
      interceptors: this.#options.interceptors ?? [],
      remoteAddress,
      remotePort,
      peerCertificate: (stream as Partial<TlsStream>).peerCertificate,
    };
    const onFault = (error: unknown): void =>
      this.#options.log.error("rpc connection failed", { address: remoteAddress, error });
    if (protocol === "http1") {
      const { http = {}, web, gateway } = this.#options;
      return await serveHttp1(
        connection.incoming,
        reader,
        http,
        this.#limits,
        web && {
          limits: this.#limits,
          account: new BufferAccount(this.#limits, this.#budget),
          takes: ({ method, target, fields }) =>
            isForGateway(gateway, method, target) ||
            method === "POST" && isGrpcWeb(findField(fields, "content-type")),
          begin: (carrier, block) => this.#beginWebCall(environment, carrier, block, false),
          onFault,
        },
      );
    }
    const session = new Session({
      stream,
      reader,
      isServer: true,
      limits: this.#limits,
      budget: this.#budget,
      events: {
        onStream: (opened, block, endStream) =>
          this.#onStream(environment, opened, block, endStream),
        onFault,
      },
    });
    connection.session = session;
    if (this.#closing) session.drain();
    await session.run();
  }

  /** Reads until it is clear whether the peer begins with the HTTP/2 preface. */
  async #sniff(
    { incoming }: Connection,
    reader: FrameReader,
  ): Promise<"http1" | "http2" | undefined> {
    const timer = peerTimeout(
      this.#limits.prefaceTimeoutMs,
      () => incoming.stream.close(),
    );
    try {
      for (;;) {
        const { unread } = reader;
        const count = Math.min(unread.length, PREFACE.length);
        for (let at = 0; at < count; at++) if (unread[at] !== PREFACE[at]) return "http1";
        if (count === PREFACE.length) {
          reader.skip(count);
          return "http2";
        }
        if ((await reader.read()) === null) return undefined;
      }
    } catch {
      // The peer is gone, or too slow.
      return undefined;
    } finally {
      timer.clear();
    }
  }

  #onStream(
    environment: CallEnvironment,
    stream: H2Stream,
    block: HeaderBlock,
    endStream: boolean,
  ): void {
    const { known } = block;
    const type = known[Known.Method] === "POST" ? known[Known.ContentType] ?? "" : "";
    if (type.startsWith("application/grpc") && !type.startsWith("application/grpc-web")) {
      this.#beginCall(environment, stream, block, endStream);
    } else if (
      this.#options.web !== undefined && isGrpcWeb(type) ||
      isForGateway(this.#options.gateway, known[Known.Method], known[Known.Path])
    ) {
      // Add the Host header as in HTTP/1.1, for handlers that compare it with the origin.
      block.fields.unshift("host", known[Known.Authority] ?? "");
      this.#beginWebCall(environment, stream, block, endStream);
    } else answerHttp2(this.#options.http ?? {}, stream, block, endStream, environment);
  }

  #beginWebCall(
    environment: CallEnvironment,
    carrier: WebCarrier,
    block: HeaderBlock,
    endStream: boolean,
  ): void {
    const { gateway } = this.#options;
    if (isForGateway(gateway, block.known[Known.Method], block.known[Known.Path])) {
      return beginExchange(gateway, environment, carrier, block, endStream);
    }
    const headers = Object.entries(this.#options.web?.(new Metadata(block.fields)) ?? {}).flat();
    this.#beginCall(environment, webStream(carrier, headers), block, endStream);
  }

  #beginCall(
    environment: CallEnvironment,
    stream: CallStream,
    block: HeaderBlock,
    endStream: boolean,
  ): void {
    const path = block.known[Known.Path] ?? "";
    const method = this.#findMethod(path, block);
    if (method === undefined) {
      stream.events = {
        onHeaders: () => {},
        onData: () => {},
        onReset: () => {},
      };
      return refuseCall(stream, Code.Unimplemented, this.#unknownMethod(path));
    }
    new ServerCall(environment, stream, method, block).begin(endStream);
  }

  #findMethod(path: string, { fields }: HeaderBlock): ServiceMethod | undefined {
    const own = this.#methods.get(path);
    const diverted = this.#diverted.get(path);
    if (own === undefined || diverted === undefined) return own ?? diverted;
    const { divert } = this.#options;
    for (let at = 0; at < fields.length; at += 2) {
      if (fields[at] === divert?.key) return fields[at + 1] === divert?.value ? diverted : own;
    }
    return own;
  }

  #unknownMethod(path: string): string {
    const [, service = "", method = ""] = path.split("/");
    return this.#serviceNames.has(service)
      ? `unknown method ${method} for service ${service}`
      : `unknown service ${service}`;
  }
}
