// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks a large state. Fills an encrypted SQLite file with resources of 1 kB and four labels
 * each. A separate process opens it and reports the load time, memory usage and the latency of
 * lists by label. Then a server serves the state under a stream of updates.
 *
 * @module
 */

import { tombstoneMetadata } from "../../lib/cosi/state/tombstone.ts";
import { SERVER_ENVIRONMENT } from "../../lib/base/environment.ts";
import { openState } from "../../lib/cosi/state/core.ts";
import { createRemoteState } from "../../lib/cosi/remote/client.ts";
import type { LabelQuery } from "../../lib/cosi/state/label_query.ts";
import { openSqliteStore } from "../../lib/cosi/store/sqlite/store.ts";
import { createChannel } from "../../lib/rpc/client.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import { TextLineStream } from "../support/line_stream.ts";
import { median, report, sized } from "./figures.ts";

const COUNT = sized(300_000, 30_000);
const KINDS = 30;
const PER_CLUSTER = 100;
const KEYS = { current: new Uint8Array(32).fill(7) };
const SPEC_BYTES = 1000;
/** Long enough for several major garbage collections in the server. */
const UPDATE_MS = sized(15_000, 3000);
const SERVER = "../support/state_server.ts";
/** The server's log message that reports event loop delays. */
const HELD_UP = "event loop held up, in ms";

/** Bytes that compress about as well as a spec: half text that repeats, half identifiers. */
function specOf(number: number): Uint8Array {
  const spec = new TextEncoder().encode(
    `machine ${number} has address 10.0.${number % 256}.1 and image factory.example.org/installer `
      .repeat(12).slice(0, SPEC_BYTES),
  );
  crypto.getRandomValues(spec.subarray(SPEC_BYTES / 2));
  return spec;
}

async function fill(path: string, count: number): Promise<void> {
  const state = await openState({ store: await openSqliteStore({ path, keys: KEYS }) });
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < count) {
      const number = next++;
      const type = `Things${number % KINDS}.test.batuta.dev`;
      const id = crypto.randomUUID();
      const labels = {
        "omni.sidero.dev/cluster": `cluster-${Math.floor(number / KINDS / PER_CLUSTER)}`,
        "omni.sidero.dev/machine": id,
        "omni.sidero.dev/role-worker": "",
        "omni.sidero.dev/platform": "metal",
      };
      await state.create({
        metadata: { ...tombstoneMetadata("default", type, id), labels },
        protoSpec: specOf(number),
        yamlSpec: "",
      });
    }
  };
  await Promise.all(Array.from({ length: 2048 }, write));
  await state.close();
}

/** Updates resources across the whole state, 64 at once. Returns updates per second. */
async function updateForAWhile(port: number): Promise<number> {
  const channel = createChannel({
    dial: (signal) => dialTcp({ hostname: "127.0.0.1", port, signal }),
    authority: "state",
  });
  const state = createRemoteState(channel);
  const all = (await Promise.all(
    Array.from(
      { length: KINDS },
      (_, kind) => state.list({ namespace: "default", type: `Things${kind}.test.batuta.dev` }),
    ),
  )).flat();
  const endMs = performance.now() + UPDATE_MS;
  let updates = 0;
  const write = async (from: number): Promise<void> => {
    for (let at = from; performance.now() < endMs; at = (at + 7919) % all.length) {
      const resource = all[at];
      if (resource === undefined) continue;
      all[at] = await state.update({
        metadata: resource.metadata,
        protoSpec: specOf(at),
        yamlSpec: "",
      });
      updates++;
    }
  };
  await Promise.all(Array.from({ length: 64 }, (_, at) => write(at * 4001)));
  channel.close();
  return updates / (UPDATE_MS / 1000);
}

/** Serves the state, updates it, and reports the server's longest event loop stall. */
async function serve(directory: string): Promise<void> {
  const server = new Deno.Command(Deno.execPath(), {
    args: [
      ...["run", "-A", "--no-check", new URL(SERVER, import.meta.url).pathname],
      ...["--address", "127.0.0.1:0", "--data", directory, "--store", "sqlite", "--delays"],
    ],
    env: SERVER_ENVIRONMENT,
    stdout: "null",
    stderr: "piped",
  }).spawn();
  for await (const line of logLines(server.stderr)) {
    if (line.msg === "listening") {
      const port = Number(line.address?.split(":").at(-1));
      report("durable updates, 64 at once", await updateForAWhile(port), "/s");
      server.kill("SIGTERM");
    } else if (line.msg === HELD_UP) {
      const longest = Number(/100%: .*own ([\d.]+)/.exec(line.reason ?? "")?.[1]);
      report("longest main-thread stall during that step", longest, "ms");
    }
  }
  await server.status;
}

interface LogLine {
  readonly msg: string;
  readonly address?: string;
  readonly reason?: string;
}

async function* logLines(stream: ReadableStream<Uint8Array<ArrayBuffer>>): AsyncIterable<LogLine> {
  const lines = stream.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream());
  for await (const line of lines) yield JSON.parse(line);
}

async function measure(path: string): Promise<void> {
  const start = performance.now();
  const state = await openState({ store: await openSqliteStore({ path, keys: KEYS }) });
  report(`${COUNT} resources loaded`, (performance.now() - start) / 1000, "s");
  report("RSS with them loaded", Deno.memoryUsage().rss / 2 ** 20, "MiB");
  const labelQueries: LabelQuery[] = [{
    terms: [
      { key: "omni.sidero.dev/cluster", op: "equal", values: ["cluster-7"], invert: false },
      { key: "omni.sidero.dev/role-worker", op: "exists", values: [], invert: false },
    ],
  }];
  const kind = { namespace: "default", type: "Things3.test.batuta.dev" };
  const times: number[] = [];
  for (let i = 0; i < 200; i++) {
    const before = performance.now();
    await state.list(kind, { labelQueries });
    times.push(performance.now() - before);
  }
  report(`list of ${PER_CLUSTER} by label`, median(times), "ms");
  await state.close();
}

const [loaded] = Deno.args;
if (loaded !== undefined) await measure(loaded);
else {
  const directory = await Deno.makeTempDir();
  try {
    const path = `${directory}/state.db`;
    const start = performance.now();
    await fill(path, COUNT);
    report("durable creates, 2,048 at once", COUNT / ((performance.now() - start) / 1000), "/s");
    report(`file of ${COUNT} resources`, (await Deno.stat(path)).size / 2 ** 20, "MiB");
    const { success } = await new Deno.Command(Deno.execPath(), {
      args: ["run", "-A", "--no-check", import.meta.filename ?? "", path],
      env: SERVER_ENVIRONMENT,
    }).spawn().status;
    if (!success) throw new Error("Cannot measure the load");
    await serve(directory);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}
