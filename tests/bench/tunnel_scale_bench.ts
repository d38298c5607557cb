// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the tunnel with thousands of machines: first connection, reconnect storm after a
 * server crash, and idle.
 *
 * One process runs only the server's tunnel, and another runs all machines, so two cores are
 * needed.
 *
 * @module
 */

import { generateKey } from "../../link/wireguard/keys.ts";
import { steadyClock } from "../../lib/base/timers.ts";
import { cpuMs, report, residentKib, sized } from "./figures.ts";
import { type LineProcess, startProgram } from "./line_process.ts";
import type { MachinesRequest, Return } from "./tunnel_machines.ts";
import type { KnownPeer, ServerRequest, ServerStats } from "./tunnel_server.ts";

const MACHINES = sized(5000, 500);
const IDLE_MACHINES = sized(10_000, 1000);
/**
 * WireGuard rekeys at the first keepalive after 120 s. Connecting over this time spreads that out.
 */
const SPREAD_MS = sized(122_000, 3000);
const IDLE_MS = sized(20_000, 3000);
const LIMIT_MS = 60_000;

const key = generateKey();

interface Server {
  readonly program: LineProcess;
  readonly port: number;
}

async function startServer(peers: readonly KnownPeer[], wantedPort: number): Promise<Server> {
  const program = startProgram("./tunnel_server.ts");
  const start = { kind: "start", privateKey: key.privateKey, port: wantedPort } as const;
  const port = Number(await ask(program, start));
  await ask(program, { kind: "load", peers });
  return { program, port };
}

function ask(program: LineProcess, request: ServerRequest | MachinesRequest): Promise<unknown> {
  return program.ask(request);
}

async function makeMachines(count: number): Promise<[LineProcess, KnownPeer[]]> {
  const machines = startProgram("./tunnel_machines.ts");
  return [machines, await ask(machines, { kind: "make", count }) as KnownPeer[]];
}

async function connect(machines: LineProcess, port: number, spreadMs: number): Promise<void> {
  const endpoint = `127.0.0.1:${port}`;
  await ask(machines, { kind: "connect", publicKey: key.publicKey, endpoint, spreadMs });
}

async function connected({ program }: Server): Promise<ServerStats> {
  return await ask(program, { kind: "stats" }) as ServerStats;
}

/** Reports the time from `startMs` until the last machine was connected. */
function reportReturn(name: string, startMs: number, { lost, lastMs }: Return): void {
  if (lost > 0) throw new Error(`${name}: ${lost} machines did not connect`);
  report(name, (lastMs - startMs) / 1000, "s");
}

async function reconnect(): Promise<void> {
  const [machines, known] = await makeMachines(MACHINES);
  let server = await startServer([], 0);
  const emptyKib = await residentKib(server.program.pid);
  await ask(server.program, { kind: "load", peers: known });
  let startMs = Date.now();
  await connect(machines, server.port, 0);
  const wait = { kind: "await", limitMs: LIMIT_MS } as const;
  reportReturn(
    `${MACHINES} machines that all come at once`,
    startMs,
    await ask(machines, wait) as Return,
  );
  const grownKib = await residentKib(server.program.pid) - emptyKib;
  report("added RSS", grownKib / 1024, "MiB");

  const { peers } = await connected(server);
  await server.program.stop("kill");
  const returning = ask(machines, wait);
  startMs = Date.now();
  server = await startServer(peers, server.port);
  reportReturn(
    `${MACHINES} machines reconnected after SIGKILL`,
    startMs,
    await returning as Return,
  );
  await server.program.stop();
  await machines.stop("kill");
}

async function idle(): Promise<void> {
  const [machines, known] = await makeMachines(IDLE_MACHINES);
  const server = await startServer(known, 0);
  await connect(machines, server.port, SPREAD_MS);
  await steadyClock.sleep(SPREAD_MS + 1000);
  const before = await cpuMs(server.program.pid);
  const startMs = performance.now();
  await steadyClock.sleep(IDLE_MS);
  const elapsedMs = performance.now() - startMs;
  const share = (await cpuMs(server.program.pid) - before) / elapsedMs;
  report(`${IDLE_MACHINES} idle machines`, 100 * share, "% of a core");
  await server.program.stop();
  await machines.stop("kill");
}

await reconnect();
await idle();
