// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Sends forged WireGuard handshake initiations at a fixed rate, for `tunnel_storm_bench.ts`. Half
 * are random. The other half have a valid mac1, which needs only the server's public key.
 *
 * @module
 */

import { secureRandom } from "../../link/addresses.ts";
import { keyBytes } from "../../link/wireguard/keys.ts";
import { steadyClock } from "../../lib/base/timers.ts";
import { bindUdpByLibrary } from "../../link/udp/udp_library.ts";
import { MacWriter } from "../../link/wireguard/cookies.ts";
import { INITIATION, INITIATION_SIZE } from "../../link/wireguard/messages.ts";
import { serveLines } from "./line_process.ts";

/** A request to this process. */
export interface StormRequest {
  /** The server's key, base64. */
  readonly publicKey: string;
  readonly port: number;
  /** Initiations per second. */
  readonly rate: number;
  readonly forMs: number;
  /** Whether mac2 is random. Otherwise it is zero, as in every first initiation. */
  readonly hasMac2: boolean;
}

/** A source address that no real peer uses. */
const HOSTNAME = "127.0.0.2";
const SOCKETS = 64;
const MESSAGES = 4096;
const MESSAGES_A_CALL = 16;
/** Between bursts, in ms. */
const PAUSE_MS = 2;

// These sockets send in batches: the attacker shares CPU cores with the server, so it must be
// cheap.
const sockets = Array.from({ length: SOCKETS }, () => bindUdpByLibrary(HOSTNAME, 0));

function forge(publicKey: string, hasMac2: boolean): Uint8Array[] {
  const writer = new MacWriter(keyBytes(publicKey, "public key"));
  return Array.from({ length: MESSAGES }, (_, i) => {
    const message = secureRandom(INITIATION_SIZE);
    message.set([INITIATION, 0, 0, 0]);
    if (!hasMac2) message.fill(0, INITIATION_SIZE - 16);
    if (i % 2 === 0) writer.write(message, 0);
    return message;
  });
}

/** Returns how many were sent. */
async function storm({ publicKey, port, rate, forMs, hasMac2 }: StormRequest): Promise<number> {
  const messages = forge(publicKey, hasMac2);
  const to = { hostname: "127.0.0.1", port };
  const startMs = steadyClock.nowMs();
  let sent = 0;
  for (let nowMs = startMs; nowMs < startMs + forMs; nowMs = steadyClock.nowMs()) {
    const due = Math.floor((nowMs - startMs) * rate / 1000);
    for (; sent < due; sent++) {
      const message = messages[sent % MESSAGES];
      // Send a small batch per socket, to have many source ports but few system calls.
      const socket = sockets[Math.floor(sent / MESSAGES_A_CALL) % SOCKETS];
      if (message !== undefined) socket?.send(message, to);
    }
    await steadyClock.sleep(PAUSE_MS);
  }
  return sent;
}

await serveLines((message) => storm(message as StormRequest));
for (const socket of sockets) socket.close();
