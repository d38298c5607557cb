// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * TCP and Unix sockets as byte streams.
 *
 * @module
 */

import { clearImmediate, setImmediate } from "node:timers";
import { CodedError } from "../../base/errors.ts";
import type { ByteStream, IncomingStream, StreamListener } from "./stream.ts";
import { yieldIfBusy } from "./fair_scheduling.ts";

/** Where to listen or to dial. */
export interface TcpAddress {
  readonly hostname: string;
  readonly port: number;
}

// The delay before retrying a failed accept, for example when file descriptors run out.
const ACCEPT_RETRY_MS = 50;

/** Listens on TCP; port 0 takes a free one. Throws a `CodedError` when that is impossible. */
export function listenTcp(address: TcpAddress): StreamListener {
  let listener: Deno.TcpListener;
  try {
    listener = Deno.listen({ hostname: address.hostname, port: address.port });
  } catch (cause) {
    const at = formatAddress(address);
    throw new CodedError("unavailable", `Cannot listen on ${at}`, { cause });
  }
  return listenerOf(listener, (listener.addr as Deno.NetAddr).port, (connection) => {
    // Disable Nagle's algorithm: replies are small and already batched.
    connection.setNoDelay(true);
    // Otherwise the idle connection of a peer that has lost its power would stay open forever.
    connection.setKeepAlive(true);
    const { hostname, port } = connection.remoteAddr as Deno.NetAddr;
    return { stream: new Socket(connection), remoteAddress: hostname, remotePort: port };
  });
}

/** Listens on a Unix socket. Throws a `CodedError` when that is impossible. */
export function listenUnix(path: string): StreamListener {
  let listener: Deno.UnixListener;
  try {
    listener = Deno.listen({ transport: "unix", path });
  } catch (cause) {
    throw new CodedError("unavailable", `Cannot listen on "${path}"`, { cause });
  }
  return listenerOf(listener, -1, (connection) => ({
    stream: new Socket(connection),
    remoteAddress: "unix",
    remotePort: 0,
  }));
}

function formatAddress({ hostname, port }: TcpAddress): string {
  return hostname.includes(":") && !hostname.startsWith("[")
    ? `[${hostname}]:${port}`
    : `${hostname}:${port}`;
}

/** Dials TCP. Throws a `CodedError` (`unavailable`, or `cancelled` by the signal). */
export async function dialTcp(
  options: TcpAddress & { readonly signal?: AbortSignal },
): Promise<ByteStream> {
  const { signal } = options;
  const dialled = await dialing(formatAddress(options), signal, connectTcp(options, signal));
  dialled.setNoDelay(true);
  return new Socket(dialled);
}

/**
 * The runtime loses a connection that it has established but not yet returned when the signal
 * aborts. So the abort is passed on at the end of the tick, when such a connection has been returned.
 */
async function connectTcp(
  { hostname, port }: TcpAddress,
  signal: AbortSignal | undefined,
): Promise<Deno.TcpConn> {
  signal?.throwIfAborted();
  const delayed = new AbortController();
  let pending: ReturnType<typeof setImmediate> | undefined;
  const passOn = (): void => {
    pending = setImmediate(() => delayed.abort(signal?.reason));
  };
  signal?.addEventListener("abort", passOn);
  try {
    return await Deno.connect({ hostname, port, signal: delayed.signal });
  } finally {
    signal?.removeEventListener("abort", passOn);
    clearImmediate(pending);
  }
}

/** Dials a Unix socket. Throws a `CodedError` (`unavailable`, or `cancelled` by the signal). */
export async function dialUnix(
  path: string,
  options: { readonly signal?: AbortSignal } = {},
): Promise<ByteStream> {
  const connecting = Deno.connect({ transport: "unix", path });
  return new Socket(await dialing(path, options.signal, connecting));
}

async function dialing<C extends Deno.Conn>(
  target: string,
  signal: AbortSignal | undefined,
  connecting: Promise<C>,
): Promise<C> {
  let connection: C;
  try {
    connection = await connecting;
  } catch (cause) {
    const code = signal?.aborted ? "cancelled" : "unavailable";
    throw new CodedError(code, `Cannot dial ${target}`, { cause });
  }
  if (!signal?.aborted) return connection;
  connection.close();
  throw new CodedError("cancelled", `Cannot dial ${target}: cancelled`);
}

function listenerOf<C extends Deno.Conn>(
  listener: { accept(): Promise<C>; close(): void },
  port: number,
  wrap: (connection: C) => IncomingStream,
): StreamListener {
  let closed = false;
  return {
    port,
    close: () => {
      if (closed) return;
      closed = true;
      listener.close();
    },
    async *[Symbol.asyncIterator]() {
      while (!closed) {
        let incoming: IncomingStream;
        try {
          // Yield between accepts. Otherwise a reconnect storm would keep every existing session
          // waiting until all new connections are accepted.
          const turn = yieldIfBusy();
          if (turn !== undefined) await turn;
          incoming = wrap(await listener.accept());
        } catch (error) {
          if (closed || error instanceof Deno.errors.BadResource) return;
          // The peer has already disconnected, or file descriptors ran out. Keep listening.
          await new Promise((resolve) => setTimeout(resolve, ACCEPT_RETRY_MS));
          continue;
        }
        yield incoming;
      }
    },
  };
}

/** Wraps a Deno connection so that `close` is idempotent. */
class Socket implements ByteStream {
  readonly #connection: Deno.Conn;
  #closed = false;

  constructor(connection: Deno.Conn) {
    this.#connection = connection;
  }

  read(buffer: Uint8Array): Promise<number | null> {
    return this.#connection.read(buffer);
  }

  write(data: Uint8Array): Promise<number> {
    return this.#connection.write(data);
  }

  closeWrite(): Promise<void> {
    return this.#connection.closeWrite();
  }

  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#connection.close();
  }
}
