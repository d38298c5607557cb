// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A TCP relay on loopback that puts a server at a distance, and counts what one client exchanges
 * with it.
 *
 * Round trips are counted by cause, not by time: what the client sends belongs to the round trip
 * after the latest one that it has received, and the server's bytes belong to the latest one that
 * has reached it. The count is exact if the programs work for less time than a round trip takes.
 *
 * @module
 */

import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { systemClock } from "../../lib/base/clock.ts";

/** The traffic of one client. */
export interface Traffic {
  connections: number;
  /** Sequential ones, with the handshakes of TCP and TLS. */
  roundTrips: number;
  /** From the server, as they are on the wire. */
  bytes: number;
}

export interface Relay extends AsyncDisposable {
  readonly port: number;
  /** Runs a client at a distance, which is the time of a round trip in ms. */
  measure(distanceMs: number, client: () => Promise<unknown>): Promise<Traffic>;
}

/** Returns a function that runs each action after its delay, in the order of the calls. */
function createLine(): (delayMs: number, action: () => void) => void {
  let last: Promise<unknown> = Promise.resolve();
  return (delayMs, action) => {
    last = Promise.all([last, delayMs > 0 && systemClock.sleep(delayMs)]).then(action);
  };
}

function join(client: Socket, server: Socket, distanceMs: number, traffic: Traffic): void {
  const [up, down, wayMs] = [createLine(), createLine(), distanceMs / 2];
  let [sent, arrived] = [0, 0];
  traffic.connections++;
  client.on("data", (bytes) => {
    // The kernel has accepted the connection at once, so the first bytes pay for TCP's handshake.
    const handshakes = sent === 0 ? 1 : 0;
    const trip = sent = Math.max(sent, traffic.roundTrips + handshakes + 1);
    up(wayMs + handshakes * distanceMs, () => {
      arrived = trip;
      server.write(bytes);
    });
  });
  server.on("data", (bytes) => {
    const trip = arrived;
    down(wayMs, () => {
      if (!client.writable) return;
      traffic.roundTrips = Math.max(traffic.roundTrips, trip);
      traffic.bytes += bytes.length;
      client.write(bytes);
    });
  });
  client.on("close", () => up(wayMs, () => server.destroy()));
  server.on("close", () => down(wayMs, () => client.end()));
}

/** Starts a relay to a port of 127.0.0.1. Outside of `measure` it delays nothing. */
export async function startRelay(serverPort: number): Promise<Relay> {
  const idle = () => ({ distanceMs: 0, traffic: { connections: 0, roundTrips: 0, bytes: 0 } });
  let run = idle();
  const sockets = new Set<Socket>();
  const listener = createServer((client) => {
    const server = connect(serverPort, "127.0.0.1");
    for (const socket of [client, server]) {
      sockets.add(socket.setNoDelay(true));
      // An error is followed by "close", which ends the other side.
      socket.on("error", () => {}).on("close", () => sockets.delete(socket));
    }
    join(client, server, run.distanceMs, run.traffic);
  });
  await new Promise<void>((resolve) => listener.listen(0, "127.0.0.1", resolve));
  return {
    port: (listener.address() as AddressInfo).port,
    async measure(distanceMs, client) {
      const { traffic } = run = { ...idle(), distanceMs };
      await client().finally(() => run = idle());
      return { ...traffic };
    },
    async [Symbol.asyncDispose]() {
      for (const socket of sockets) socket.destroy();
      await new Promise((resolve) => listener.close(resolve));
    },
  };
}
