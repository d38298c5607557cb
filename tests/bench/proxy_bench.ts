// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the Kubernetes proxy against a direct connection to the same real API server, and against
 * nginx over wireguard-go. The routes take turns, and each figure is the median of the rounds.
 *
 * `BATUTA_BENCH_BASELINE` names an earlier executable, which gets a cluster of its own.
 * `docs/internals/benchmarks.md` describes the method.
 *
 * Needs root, `nginx` and `wireguard-go`. Everything runs in a network namespace of its own.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { isPossible, must, note } from "../support/wireguard_go.ts";
import { median, report, sized } from "./figures.ts";
import {
  type BusyRound,
  CLIENTS,
  measureBusy,
  measureRound,
  type Round,
  type Route,
  warmUp,
  WATCHES,
} from "./proxy_client.ts";
import { startNginx } from "./proxy_nginx.ts";
import { type Site, startSite, whileBusy } from "./proxy_server.ts";

const BASELINE = Deno.env.get("BATUTA_BENCH_BASELINE") || undefined;
const WARM_UP_REQUESTS = sized(15_000, 1_000);
const PHASE_MS = sized(1_500, 1_000);
const ROUNDS = sized(3, 1);
const IN_NAMESPACE = "--in-namespace";

/** A route, and the server whose engine is kept busy. nginx shares its core with that server. */
interface Contender {
  readonly name: string;
  readonly route: Route;
  readonly site: Site;
  readonly rounds: Partial<Round & BusyRound>[];
}

function reportAgainst(ours: Contender, other: Contender): void {
  const peer = other.name;
  const compare = (name: string, key: keyof (Round & BusyRound), unit = "ms"): void => {
    const of = ({ rounds }: Contender) => median(rounds.flatMap((round) => round[key] ?? []));
    const title = peer === "direct" ? name : `against ${peer}: ${name}`;
    report(title, of(ours), unit, { peer, peerValue: of(other) });
  };
  const listing = `get nodes, ${CLIENTS} clients`;
  compare(listing, "rate", "requests/s");
  compare(`${listing} beside ${WATCHES} watches`, "watched", "requests/s");
  compare("first byte, open connection", "kept");
  compare("first byte, new connection", "fresh");
  compare(`a write reaches ${WATCHES} watches`, "event");
  compare("CPU of Kubernetes per request", "apiCpu");
  if (peer === "direct") return;
  compare("CPU of the proxy per request, tunnel included", "proxyCpu");
  compare("CPU of the emulated machine per request", "machineCpu");
  compare(`busy engine: ${listing}`, "busyRate", "requests/s");
  compare("busy engine: first byte", "busyMedian");
  compare("busy engine: first byte, 99th percentile", "busySlow");
}

async function main(): Promise<void> {
  await must("ip", "link", "set", "lo", "up");
  await using cleanup = new AsyncDisposableStack();
  const site = await startSite(cleanup);
  const all: Contender[] = [];
  const add = (name: string, route: Route, of = site): Contender => {
    const contender = { name, route, site: of, rounds: [] };
    all.push(contender);
    return contender;
  };
  const ours = add("ours", site.proxied);
  add("nginx", await startNginx(site.direct, site.credentials, cleanup));
  if (BASELINE !== undefined) {
    const earlier = await startSite(cleanup, BASELINE);
    add("baseline", earlier.proxied, earlier);
  }
  const proxies = [...all];
  add("direct", site.direct);
  for (const { route } of proxies) await warmUp(route, WARM_UP_REQUESTS);
  for (let round = 0; round < ROUNDS; round++) {
    for (const { route, rounds } of all) rounds.push(await measureRound(route, PHASE_MS));
  }
  // These come last, so that their garbage is not counted as CPU time of requests.
  for (let round = 0; round < ROUNDS; round++) {
    for (const { route, site, rounds } of proxies) {
      rounds.push(await whileBusy(site, () => measureBusy(route, PHASE_MS)));
    }
  }
  for (const other of all.slice(1)) reportAgainst(ours, other);
}

if (Deno.args.includes(IN_NAMESPACE)) await main();
else {
  ok(isPossible, `Cannot compare${note}`);
  const args = ["--net", Deno.execPath(), "run", "-A", import.meta.url, IN_NAMESPACE];
  Deno.exit((await new Deno.Command("unshare", { args }).spawn().status).code);
}
