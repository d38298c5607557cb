// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures a legitimate client's latency with and without an attack on the server, and the server
 * memory retained after the attack.
 *
 * Server, client and attacker are separate processes. With two cores, `taskset` and `chrt`, the
 * server gets the first core and the client the second. The attacker runs only while the client is
 * idle, as if it were on another host. Latency is wall-clock time at the client.
 *
 * @module
 */

import { SERVER_ENVIRONMENT } from "../../lib/base/environment.ts";
import { endChild } from "../support/child_process.ts";
import { hasProgram } from "../support/lab_server.ts";
import { TextLineStream } from "../support/line_stream.ts";
import { report, sized } from "./figures.ts";
import type { Answer } from "./rpc_attack_client.ts";
import type { ServerState } from "./rpc_attack_server.ts";
import { ATTACKS } from "./rpc_attacks.ts";

const SERVER = "rpc_attack_server.ts";
const GOOD_CLIENT = "rpc_attack_client.ts";
const ATTACKER = "rpc_attacks.ts";

/** The attacks to run; only two in quick mode. */
const NAMES = Object.keys(ATTACKS).slice(0, sized(Infinity, 2));

const SETTLE_MS = 1500;

const CORES = await allowedCores();

/** The CPU cores that this process may use; empty if it cannot pin its children to them. */
async function allowedCores(): Promise<readonly number[]> {
  if (!hasProgram("taskset", "--version") || !hasProgram("chrt", "--idle", "0", "true")) return [];
  const status = await Deno.readTextFile("/proc/self/status");
  const list = /^Cpus_allowed_list:\s*(\S+)$/m.exec(status)?.[1] ?? "";
  return list.split(",").flatMap((range) => {
    const [first = NaN, last = first] = range.split("-").map(Number);
    return Array.from({ length: last - first + 1 }, (_, at) => first + at);
  });
}

/** Starts a program of this folder, the server on one of the allowed cores and the others on another. */
function start(file: string, ...args: string[]): Deno.ChildProcess {
  const path = new URL(`./${file}`, import.meta.url).pathname;
  const run = ["run", "--quiet", "--allow-all", "--no-check", "--v8-flags=--expose-gc", path];
  const command = [Deno.execPath(), ...run, ...args];
  const [first, second] = CORES;
  if (first !== undefined && second !== undefined) {
    command.unshift("taskset", "-c", String(file === SERVER ? first : second));
    if (file === ATTACKER) command.unshift("chrt", "--idle", "0");
  }
  const [program = "", ...rest] = command;
  return new Deno.Command(program, {
    args: rest,
    stdin: "piped",
    stdout: "piped",
    stderr: "inherit",
    env: SERVER_ENVIRONMENT,
  }).spawn();
}

/** The process of the legitimate client. */
class GoodClient implements AsyncDisposable {
  readonly #child: Deno.ChildProcess;
  readonly #lines: ReadableStreamDefaultReader<string>;
  readonly #writer: WritableStreamDefaultWriter<Uint8Array>;

  constructor(port: number) {
    this.#child = start(GOOD_CLIENT, String(port));
    this.#lines = this.#child.stdout.pipeThrough(new TextDecoderStream())
      .pipeThrough(new TextLineStream()).getReader();
    this.#writer = this.#child.stdin.getWriter();
  }

  /** Makes calls, until `stop` settles when it is given. */
  async call(stop?: Promise<unknown>): Promise<Answer> {
    await this.#say(stop === undefined ? "some" : "until");
    if (stop !== undefined) {
      await stop;
      await this.#say("stop");
    }
    const { value } = await this.#lines.read();
    if (value === undefined) throw new Error("The calls of the legitimate client failed");
    return JSON.parse(value);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.#lines.cancel();
    await endChild(this.#child, "SIGKILL");
    await this.#writer.close().catch(() => {});
  }

  async #say(word: string): Promise<void> {
    await this.#writer.write(new TextEncoder().encode(`${word}\n`));
  }
}

async function usedMemory(port: number): Promise<number> {
  const reply = await fetch(`http://127.0.0.1:${port}/state`, { headers: { connection: "close" } });
  const { used }: ServerState = await reply.json();
  return used;
}

async function attack(name: string, port: number): Promise<void> {
  const child = start(ATTACKER, name, String(port));
  await child.stdin.close();
  const { success } = await child.output();
  if (!success) throw new Error(`The attack process failed: ${name}`);
}

/** Measures one attack; returns by how many bytes the server's live memory has grown. */
async function measure(name: string, port: number): Promise<number> {
  await using good = new GoodClient(port);
  // The first rounds are a warm-up; the last one measures latency without an attack.
  for (let round = 0; round < 4; round++) await good.call();
  const idle = await good.call();
  const before = await usedMemory(port);
  const during = await good.call(attack(name, port));
  report(`p99 during ${name}`, during.p99Ms, "ms", {
    peer: "no attack",
    peerValue: idle.p99Ms,
  });
  // The buffer pool keeps freed buffers for one second.
  const settledMs = performance.now() + SETTLE_MS;
  while (performance.now() < settledMs) await good.call();
  return await usedMemory(port) - before;
}

let most = 0;
for (const name of NAMES) {
  const child = start(SERVER);
  const reader = child.stdout.getReader();
  try {
    const { value } = await reader.read();
    most = Math.max(most, await measure(name, Number(new TextDecoder().decode(value))));
  } finally {
    await reader.cancel();
    await endChild(child, "SIGKILL");
    await child.stdin.close().catch(() => {});
  }
}
report("live memory that an attack leaves, at most", most / 2 ** 20, "MiB");
