// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the state server against the COSI runtime's, in memory and with a file: SQLite here, and
 * bbolt there. One Go client calls them in turn, with specs of 1 KiB. It needs Go.
 *
 * @module
 */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { endChild } from "../support/child_process.ts";
import { compileGo } from "../support/go_program.ts";
import { within } from "../support/server_process.ts";
import { median, report, sized } from "./figures.ts";

/** A call of `state_peer`, and its number of callers, watches or resources. */
type Measurement = readonly [call: "Get" | "Create" | "Update" | "Watch" | "List", count: number];

const SERVER = new URL("../support/state_server.ts", import.meta.url).pathname;
const ROUNDS = sized(3, 1);
const ROUND_MS = sized(1_000, 100);

const WRITES: readonly Measurement[] = [["Create", 1], ["Create", 64], ["Update", 1], [
  "Update",
  64,
]];

/** Reads do not depend on the store, so they run only in memory. */
const READS: readonly Measurement[] = [
  ["Get", 1],
  ["Get", 64],
  ["List", sized(10_000, 100)],
  ["Watch", 1],
  // A connection has at most 1,000 streams, and the updates need one.
  ["Watch", sized(500, 10)],
];

const program = await compileGo(new URL("state_peer/", import.meta.url), "state_peer");

/** Starts a server that ends with `stack`, and returns its address. */
async function start(
  stack: AsyncDisposableStack,
  command: string,
  args: string[],
): Promise<string> {
  const child = new Deno.Command(command, { args, stdout: "null", stderr: "piped" }).spawn();
  let log = "";
  const logged = child.stderr.pipeThrough(new TextDecoderStream()).pipeTo(
    new WritableStream({ write: (text) => void (log += text) }),
  );
  stack.defer(async () => {
    await endChild(child, "SIGKILL");
    await logged;
  });
  const findAddress = () => /"address":"([^"]+)","msg":"listening"/.exec(log)?.[1] ?? "";
  await within(60_000, `${command} listens`, () => Promise.resolve(findAddress() !== ""));
  return findAddress();
}

async function measure(address: string, [call, count]: Measurement): Promise<number> {
  const { stdout } = await promisify(execFile)(program, [address, call, `${count}`, `${ROUND_MS}`]);
  return Number(stdout);
}

async function compare(store: "memory" | "sqlite", list: readonly Measurement[]): Promise<void> {
  await using stack = new AsyncDisposableStack();
  const folder = await Deno.makeTempDir();
  stack.defer(() => Deno.remove(folder, { recursive: true }));
  const options = ["--address", "127.0.0.1:0", "--data", folder, "--store", store];
  const own = await start(stack, Deno.execPath(), ["run", "-A", "--no-check", SERVER, ...options]);
  const files = store === "sqlite" ? [`${folder}/bolt.db`] : [];
  const reference = await start(stack, program, ["serve", ...files]);
  for (const measurement of list) {
    const values: number[] = [];
    const peerValues: number[] = [];
    for (let round = 0; round < ROUNDS; round++) {
      values.push(await measure(own, measurement));
      peerValues.push(await measure(reference, measurement));
    }
    const [call, count] = measurement;
    const peer = { peer: "COSI runtime", peerValue: median(peerValues) };
    report(
      `${store}: ${call}, ${count} at once`,
      median(values),
      call === "List" ? "ms" : "/s",
      peer,
    );
  }
}

await compare("memory", [...READS, ...WRITES]);
await compare("sqlite", WRITES);
