// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/**
 * Floods the tunnel with forged handshake initiations while one machine sends data and another
 * connects; `tunnel_storm_bench.ts` measures their cost.
 *
 * @module
 */

import assert from "node:assert/strict";
import { generateKey } from "../../link/wireguard/keys.ts";
import { startProgram } from "../bench/line_process.ts";
import type { MachinesRequest, Return } from "../bench/tunnel_machines.ts";
import type { SenderRequest } from "../bench/tunnel_sender.ts";
import type { KnownPeer, ServerRequest, ServerStats } from "../bench/tunnel_server.ts";
import type { StormRequest } from "../bench/tunnel_storm.ts";

const RATE = 20_000;
const STORM_MS = 500;
const SINK_PORT = 9000;
const LIMIT_MS = 60_000;
const TRANSFERRED = 4 * 1024 * 1024;

Deno.test("forged initiations end no transfer and block no new machine", async () => {
  const key = generateKey();
  const server = startProgram("./tunnel_server.ts");
  const sender = startProgram("./tunnel_sender.ts");
  const attacker = startProgram("./tunnel_storm.ts");
  const machines = startProgram("./tunnel_machines.ts");
  const askServer = (request: ServerRequest): Promise<unknown> => server.ask(request);
  const askSender = (request: SenderRequest): Promise<unknown> => sender.ask(request);
  const askMachines = (request: MachinesRequest): Promise<unknown> => machines.ask(request);
  const sunk = async (): Promise<number> =>
    (await askServer({ kind: "stats" }) as ServerStats).sunk;
  try {
    const { privateKey, publicKey } = key;
    const port = Number(await askServer({ kind: "start", privateKey, port: 0 }));
    const endpoint = `127.0.0.1:${port}`;
    const known = await askMachines({ kind: "make", count: 1 }) as KnownPeer[];
    const peer = await askSender({ kind: "who" }) as KnownPeer;
    await askServer({ kind: "load", peers: [...known, peer] });
    await askServer({ kind: "sink", port: SINK_PORT });
    await askSender({ kind: "send", publicKey, endpoint, port: SINK_PORT });
    const before = await sunk();

    const request: StormRequest = { publicKey, port, rate: RATE, forMs: STORM_MS, hasMac2: false };
    const storm = attacker.ask(request);
    await askMachines({ kind: "connect", publicKey, endpoint, spreadMs: 0 });
    const coming = askMachines({ kind: "await", limitMs: LIMIT_MS }) as Promise<Return>;
    assert.ok(Number(await storm) > 0);
    assert.equal((await coming).lost, 0);
    // Throughput during the flood depends on CPU load, so require only that the transfer continues.
    const deadline = Date.now() + LIMIT_MS;
    while (await sunk() - before < TRANSFERRED) {
      assert.ok(Date.now() < deadline, `${await sunk() - before} bytes came`);
    }
  } finally {
    await attacker.stop("kill");
    await machines.stop("kill");
    await sender.stop("kill");
    await server.stop("kill");
  }
});
