// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the commands of the executable over TLS and with accounts: their CPU, their round trips
 * and bytes, and their time at a distance. The peer is `omnictl get clusters`. The size is the number
 * of machines. Needs Go.
 *
 * `BATUTA_BENCH_BASELINE` names the executable of 0.7.0 or later, which gets a lab of its own.
 *
 * @module
 */

import { formatValue } from "../../scripts/bench_table.ts";
import { buildGo } from "../support/go_program.ts";
import { writeExecutable } from "../support/program.ts";
import { makeHome } from "../support/sign_in_server.ts";
import { type CtlSite, run, startCtlSite } from "./ctl_site.ts";
import { cpuMs, median, report, sized } from "./figures.ts";
import { BASELINE } from "./fleet_launcher.ts";
import { readSizes } from "./rollout_site.ts";

const DISTANCE_MS = 100;

/** Round trips are counted so far away that the work of a busy host takes less than one. */
const COUNTING_DISTANCE_MS = sized(1_000, 300);

const ROUNDS = sized(9, 1);

type Client = () => Promise<unknown>;

/** A measured value, with that of omnictl if it has such a command. */
type Row = readonly [name: string, value: number, unit: string, omnictl?: number | undefined];

/** Runs the clients in turns, so that they meet the same load. Returns the samples of each. */
async function takeTurns(
  clients: readonly Client[],
  sample: (client: Client) => Promise<number>,
): Promise<number[][]> {
  // The first run fills the code cache.
  for (const client of clients) await client();
  const samples = clients.map((): number[] => []);
  for (let round = 0; round < ROUNDS; round++) {
    for (const [at, client] of clients.entries()) samples[at]?.push(await sample(client));
  }
  return samples;
}

async function measureCpu(clients: Readonly<Record<string, Client>>, peer: Client): Promise<Row[]> {
  const samples = await takeTurns([peer, ...Object.values(clients)], async (client) => {
    const beforeMs = await cpuMs(Deno.pid, "children");
    await client();
    return await cpuMs(Deno.pid, "children") - beforeMs;
  });
  // The kernel counts in steps of 10 ms, which only a mean evens out.
  const [peerMs, ...ownMs] = samples.map((each) => each.reduce((a, b) => a + b) / each.length);
  return Object.keys(clients).map((name, at) => [
    `CPU of ${name}`,
    ownMs[at] ?? NaN,
    "ms",
    name.includes("cluster list") ? peerMs : undefined,
  ]);
}

async function measureDistance({ relay }: CtlSite, own: Client, peer: Client): Promise<Row> {
  const [ownMs = [], peerMs = []] = await takeTurns([own, peer], async (client) => {
    const startMs = performance.now();
    await relay.measure(DISTANCE_MS, client);
    return performance.now() - startMs;
  });
  return [`cluster list at a distance of ${DISTANCE_MS} ms`, median(ownMs), "ms", median(peerMs)];
}

async function measureTraffic(
  { relay }: CtlSite,
  name: string,
  own: Client,
  peer?: Client,
): Promise<Row[]> {
  const { roundTrips, bytes } = await relay.measure(COUNTING_DISTANCE_MS, own);
  const other = peer && await relay.measure(COUNTING_DISTANCE_MS, peer);
  return [
    [`${name}: round trips`, roundTrips, "", other?.roundTrips],
    [`${name}: download`, bytes / 1e3, "kB", other && other.bytes / 1e3],
  ];
}

async function measure(program: string, omnictl: string, machines: number): Promise<Row[]> {
  await using cleanup = new AsyncDisposableStack();
  const site = await startCtlSite(cleanup, program, machines);
  const batuta = (line: string, env = site.login): Client => () =>
    run(env, program, ...line.split(" "));
  const list = batuta("ctl cluster list");
  const peer: Client = () => run(site.serviceAccount, omnictl, "get", "clusters");
  const [, user] = /--user[= ]([^\s"]+)/.exec(
    String(await batuta("ctl kubeconfig lab -")()).replace(/\n\s*- /g, " "),
  ) ?? [];
  return [
    ...await measureCpu({
      "cluster list with a login": list,
      "cluster list with a service account key": batuta("ctl cluster list", site.serviceAccount),
      "kubetoken get with a cached token": batuta(`ctl kubetoken get lab --user ${user}`),
      "completing a command": batuta("ctl complete -- cluster sh"),
      "batuta --help": batuta("--help"),
    }, peer),
    await measureDistance(site, list, peer),
    ...await measureTraffic(site, "cluster list", list, peer),
    ...await measureTraffic(site, "cluster show", batuta("ctl cluster show lab")),
    ...await measureTraffic(site, "template diff", batuta(`ctl template diff -f ${site.template}`)),
    ...await measureTraffic(site, "patch list", batuta("ctl patch list")),
    ...await measureTraffic(site, "history", batuta("ctl history")),
    ...await measureTraffic(site, "get clusters", batuta("ctl get clusters")),
  ];
}

await using cleanup = new AsyncDisposableStack();
const folder = await makeHome(cleanup);
const [batuta, omnictl] = [`${folder}/batuta`, `${folder}/omnictl`];
await Promise.all([writeExecutable(batuta), buildGo("omnictl", omnictl)]);
const [machines = 1] = readSizes(sized(10, 2));
for (const [name, value, unit, peerValue] of await measure(batuta, omnictl, machines)) {
  report(name, value, unit, peerValue === undefined ? undefined : { peer: "omnictl", peerValue });
}
for (
  const [name, value, unit, peerValue] of BASELINE ? await measure(BASELINE, omnictl, machines) : []
) {
  const beside = peerValue === undefined ? "" : ` (omnictl: ${formatValue(peerValue)})`;
  console.error(`baseline, ${name}: ${formatValue(value)} ${unit}${beside}`);
}
