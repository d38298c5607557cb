// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the goodput of a connected peer during a flood of 20,000 forged handshakes per second.
 *
 * Server, peer and attacker share two cores. As a control, the same flood is sent to a socket that
 * discards it, which shows the loss caused by the attacker and the kernel alone. Each flood is
 * compared with the undisturbed transfers before it and after the tunnel has recovered.
 *
 * @module
 */

import { generateKey } from "../../link/wireguard/keys.ts";
import { steadyClock } from "../../lib/base/timers.ts";
import { median, report, residentKib, sized } from "./figures.ts";
import { startProgram } from "./line_process.ts";
import type { SenderRequest } from "./tunnel_sender.ts";
import type { KnownPeer, ServerRequest, ServerStats } from "./tunnel_server.ts";
import type { StormRequest } from "./tunnel_storm.ts";

const RATE = 20_000;
const ROUNDS = sized(3, 1);
const WINDOW_MS = 2000;
const FLOOD_MS = sized(6000, 1000);
/** The server works on queued initiations for up to five seconds after a flood. */
const RECOVERY_MS = sized(7000, 0);
const PORT = 9000;

const key = generateKey();
const server = startProgram("./tunnel_server.ts");
const sender = startProgram("./tunnel_sender.ts");
const attacker = startProgram("./tunnel_storm.ts");
const askServer = (request: ServerRequest): Promise<unknown> => server.ask(request);
const askSender = (request: SenderRequest): Promise<unknown> => sender.ask(request);

/** Measures the bytes per second that reach the server while `meanwhile` runs. */
async function goodput(meanwhile: () => Promise<unknown>): Promise<number> {
  const before = await askServer({ kind: "stats" }) as ServerStats;
  const startMs = performance.now();
  await meanwhile();
  const after = await askServer({ kind: "stats" }) as ServerStats;
  return (after.sunk - before.sunk) / (performance.now() - startMs) * 1000;
}

function storm(port: number, hasMac2 = false): Promise<unknown> {
  const { publicKey } = key;
  const request: StormRequest = { publicKey, port, rate: RATE, forMs: FLOOD_MS, hasMac2 };
  return attacker.ask(request);
}

async function baseline(): Promise<number> {
  await steadyClock.sleep(RECOVERY_MS);
  return await goodput(() => steadyClock.sleep(WINDOW_MS));
}

const port = Number(await askServer({ kind: "start", privateKey: key.privateKey, port: 0 }));
const peer = await askSender({ kind: "who" }) as KnownPeer;
await askServer({ kind: "load", peers: [peer] });
await askServer({ kind: "sink", port: PORT });
await askSender({
  kind: "send",
  publicKey: key.publicKey,
  endpoint: `127.0.0.1:${port}`,
  port: PORT,
});
// The control socket. It is never read, so the kernel drops what does not fit into its buffer.
const hole = Deno.listenDatagram({ transport: "udp", hostname: "127.0.0.1", port: 0 });
const holePort = hole.addr.transport === "udp" ? hole.addr.port : 0;

await baseline();
await goodput(() => storm(port));
const startKib = await residentKib(server.pid);
let last = await baseline();
const aside: number[] = [];
const under: number[] = [];
const underMac2: number[] = [];
const floods = [[holePort, false, aside], [port, false, under], [port, true, underMac2]] as const;
for (let round = 0; round < ROUNDS; round++) {
  for (const [target, hasMac2, ratios] of floods) {
    const rate = await goodput(() => storm(target, hasMac2));
    const next = await baseline();
    ratios.push(2 * rate / (last + next));
    last = next;
  }
}
const control = { peer: "at another socket", peerValue: 100 * median(aside) };
const name = `goodput left by ${RATE} forged initiations a second`;
report(name, 100 * median(under), "%", control);
report(`${name} with a forged cookie`, 100 * median(underMac2), "%", control);
const grownKib = Math.max(0, await residentKib(server.pid) - startKib);
report("RSS added by further floods", grownKib / 1024, "MiB");
hole.close();
await attacker.stop();
await sender.stop("kill");
await server.stop();
