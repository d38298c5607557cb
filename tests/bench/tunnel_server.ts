// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A server process that runs only the tunnel, with the user-space TCP stack, for
 * `tunnel_scale_bench.ts` and `tunnel_storm_bench.ts`.
 *
 * @module
 */

import { silentLogger } from "../../lib/base/log.ts";
import { SERVER_ADDRESS } from "../../link/addresses.ts";
import { startTunnel, type Tunnel } from "../../link/tunnel/tunnel.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";
import { serveLines } from "./line_process.ts";

/** A peer as it is stored in the state, and so known after a restart. */
export interface KnownPeer {
  readonly publicKey: string;
  readonly address: string;
  readonly lastEndpoint?: string;
}

/** A request to this process. */
export type ServerRequest =
  | { readonly kind: "start"; readonly privateKey: string; readonly port: number }
  | { readonly kind: "load"; readonly peers: readonly KnownPeer[] }
  /** Reads and discards all data sent to a port inside the tunnel. */
  | { readonly kind: "sink"; readonly port: number }
  | { readonly kind: "stats" };

/** The server's peers and counters. */
export interface ServerStats {
  readonly peers: readonly KnownPeer[];
  /** Peers that have completed a handshake with this process. */
  readonly connected: number;
  /** The bytes that the sink has received. */
  readonly sunk: number;
}

let tunnel: Tunnel | undefined;
let sunk = 0;

async function sink(port: number): Promise<void> {
  const listener = await started().net.listen(port);
  void (async () => {
    for await (const { stream } of listener) void drain(stream).catch(() => {});
  })();
}

async function drain(stream: ByteStream): Promise<void> {
  const buffer = new Uint8Array(65_536);
  for (let n = await stream.read(buffer); n !== null; n = await stream.read(buffer)) sunk += n;
  stream.close();
}

function started(): Tunnel {
  if (tunnel === undefined) throw new Error("The tunnel was not started");
  return tunnel;
}

async function stats(): Promise<ServerStats> {
  const all = [...await started().peers.stats()];
  return {
    sunk,
    connected: all.filter(([, peer]) => peer.lastHandshakeMs > 0).length,
    peers: all.map(([address, { publicKey, endpoint }]) => ({
      address,
      publicKey,
      lastEndpoint: endpoint,
    })),
  };
}

await serveLines(async (message) => {
  const request = message as ServerRequest;
  switch (request.kind) {
    case "start":
      tunnel = await startTunnel({
        privateKey: request.privateKey,
        port: request.port,
        bindAddress: "127.0.0.1",
        address: SERVER_ADDRESS,
        mode: "user",
        log: silentLogger,
      });
      return tunnel.port;
    case "load":
      await Promise.all(
        request.peers.map(({ address, publicKey, lastEndpoint = "" }) =>
          started().peers.put(address, { publicKey, allowedIp: address, lastEndpoint })
        ),
      );
      return;
    case "sink":
      return await sink(request.port);
    case "stats":
      return await stats();
  }
});
await tunnel?.close();
