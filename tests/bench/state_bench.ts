// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Benchmarks the state server against the COSI reference server, with the public Go client. Both of
 * those are in the folder `conformance` of `BATUTA_RECORDINGS`. `BATUTA_BENCH_ONLY` selects measurements by a regular
 * expression.
 *
 * @module
 */

import { findRecording } from "../../base/testing_recordings.ts";
import { report, sized } from "./figures.ts";

const SUITES = findRecording("conformance");
const SERVER = new URL("../support/state_server.ts", import.meta.url).pathname;

/** Seconds for each measurement and server. */
const DURATION = sized("2s", "1s");

/** The measurements to run for each store. Reads do not depend on the store, so they run once. */
const STORES: Readonly<Record<string, string>> = {
  memory: sized("(Get|Create|Update), (1|64) at|List of 10000|watch|bootstrap", "Get, 64"),
  sqlite: sized("(Create|Update), (1|64) at", "Create, 64"),
};

/** The metrics for the result table; latencies and CPU time are only printed. */
const METRICS: ReadonlySet<string> = new Set(["calls", "events", "time"]);

interface Row {
  readonly measurement: string;
  readonly metric: string;
  readonly unit: string;
  readonly tested_median: number;
  readonly peer_median?: number;
}

async function copyTree(from: string, to: string): Promise<void> {
  await Deno.mkdir(to);
  for await (const { name, isDirectory } of Deno.readDir(from)) {
    if (isDirectory) await copyTree(`${from}/${name}`, `${to}/${name}`);
    else await Deno.writeFile(`${to}/${name}`, await Deno.readFile(`${from}/${name}`));
  }
}

async function run(command: string, args: readonly string[], cwd: string): Promise<string> {
  const { code, stdout } = await new Deno.Command(command, {
    args: [...args],
    cwd,
    stderr: "inherit",
  }).output();
  if (code !== 0) throw new Error(`${command} ${args.join(" ")} ended with ${code}`);
  return new TextDecoder().decode(stdout);
}

/** Measures one store and prints its figures. */
async function measure(store: string, only: string, directory: string): Promise<void> {
  const own = `exec ${Deno.execPath()} run -A --no-check ${SERVER} --address $ADDR --data $DATA`;
  const data = store === "memory" ? "" : " -data $DATA";
  const json = await run(`${directory}/bench`, [
    "-cmd",
    `${own} --store ${store}`,
    "-peer-cmd",
    `exec ${directory}/refserver -addr $ADDR${data}`,
    "-duration",
    DURATION,
    "-only",
    Deno.env.get("BATUTA_BENCH_ONLY") ?? only,
    "-json",
    "-",
  ], directory);
  const { rows }: { rows: readonly Row[] } = JSON.parse(json);
  for (const { measurement, metric, unit, tested_median: value, peer_median: peerValue } of rows) {
    const name = `${store}: ${measurement}`;
    const peer = peerValue === undefined ? undefined : { peer: "COSI runtime", peerValue };
    if (METRICS.has(metric)) report(name, value, unit, peer);
    else console.log(`${name}, ${metric}: ${value} ${unit}, ${peerValue} for the reference`);
  }
}

if (SUITES === undefined) {
  console.error('The benchmark needs Go, and the folder "conformance" in BATUTA_RECORDINGS');
  Deno.exit(1);
}
const directory = await Deno.makeTempDir();
try {
  await copyTree(SUITES, `${directory}/suite`);
  for (const program of ["bench", "refserver"]) {
    await run(
      "go",
      ["build", "-o", `${directory}/${program}`, `./cmd/${program}`],
      `${directory}/suite`,
    );
  }
  for (const [store, only] of Object.entries(STORES)) await measure(store, only, directory);
} finally {
  await Deno.remove(directory, { recursive: true });
}
