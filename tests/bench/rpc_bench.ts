// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the gRPC server against grpc-go, with the same methods and the same Go client. Needs
 * Go.
 *
 * The servers alternate and medians are compared, because host speed varies. Server CPU time per
 * call is the most stable figure when client and server share the cores.
 *
 * @module
 */

import { join } from "node:path";
import { endChild } from "../support/child_process.ts";
import { cpuMs, median, report, sized } from "./figures.ts";

const ROUNDS = sized(3, 1);
const DURATION = `-duration=${sized(2000, 500)}ms`;
const MESSAGES = sized(1_000_000, 200_000);
const FOLDER = new URL(".", import.meta.url).pathname;

interface Target {
  readonly port: number;
  readonly child: Deno.ChildProcess;
}

interface Measured {
  readonly rate: number;
  /** Microseconds of the server's processor time for one call or message. */
  readonly cpuUs: number;
}

const CASES: readonly (readonly [name: string, ...args: readonly string[]])[] = [
  ["calls, 1 in flight", "-case=unary", "-workers=1", DURATION],
  ["calls, 64 in flight", "-case=unary", "-workers=64", DURATION],
  ["calls, 256 in flight", "-case=unary", "-workers=256", DURATION],
  ["messages of 32 bytes in a stream", "-case=count", `-n=${MESSAGES}`],
  ["uploads of 32 MiB", "-case=upload", DURATION],
  ["downloads of 32 MiB", "-case=download", DURATION],
];

async function build(folder: string): Promise<string> {
  const binary = join(folder, "rpc_peer");
  const { success } = await new Deno.Command("go", {
    args: ["build", "-buildvcs=false", "-o", binary, "."],
    cwd: join(FOLDER, "rpc_peer"),
  }).spawn().status;
  if (!success) throw new Error("Cannot build the Go peer");
  return binary;
}

async function start(command: string, args: readonly string[]): Promise<Target> {
  const child = new Deno.Command(command, { args: [...args], stdout: "piped" }).spawn();
  const reader = child.stdout.getReader();
  const { value } = await reader.read();
  reader.releaseLock();
  return { child, port: Number(new TextDecoder().decode(value)) };
}

async function measure(peer: string, target: Target, args: readonly string[]): Promise<Measured> {
  const before = await cpuMs(target.child.pid);
  const startMs = performance.now();
  const { stdout, success, stderr } = await new Deno.Command(peer, {
    args: [`-addr=127.0.0.1:${target.port}`, ...args],
  }).output();
  if (!success) throw new Error(new TextDecoder().decode(stderr));
  const seconds = (performance.now() - startMs) / 1000;
  const { rate } = JSON.parse(new TextDecoder().decode(stdout));
  return { rate, cpuUs: (await cpuMs(target.child.pid) - before) * 1000 / (rate * seconds) };
}

async function compare(
  peer: string,
  [own, go]: readonly [Target, Target],
  name: string,
  args: readonly string[],
): Promise<void> {
  const ours: Measured[] = [];
  const theirs: Measured[] = [];
  for (let round = 0; round < ROUNDS; round++) {
    ours.push(await measure(peer, own, args));
    theirs.push(await measure(peer, go, args));
  }
  for (
    const [key, what, unit] of [["rate", name, "/s"], [
      "cpuUs",
      `${name}, CPU of each`,
      "µs",
    ]] as const
  ) {
    const of = (measured: readonly Measured[]): number => median(measured.map((it) => it[key]));
    report(what, of(ours), unit, { peer: "grpc-go", peerValue: of(theirs) });
  }
}

async function run(peer: string): Promise<void> {
  const server = join(FOLDER, "rpc_bench_server.ts");
  const own = await start(Deno.execPath(), ["run", "-A", "--no-check", server]);
  const go = await start(peer, ["-serve=127.0.0.1:0"]);
  try {
    for (const [name, ...args] of CASES) await compare(peer, [own, go], name, args);
  } finally {
    for (const { child } of [own, go]) await endChild(child, "SIGKILL");
  }
}

if (import.meta.main) {
  const folder = await Deno.makeTempDir();
  try {
    await run(await build(folder));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}
