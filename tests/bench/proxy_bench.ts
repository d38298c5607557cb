// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the Kubernetes proxy against a direct connection to the same real API server, and against
 * nginx over wireguard-go. The routes take turns, and each figure is the median of the rounds.
 *
 * The server is a separate process with accounts, TLS and the audit log. Both proxies reach the API
 * server through the user-space tunnel of an emulated machine, on the same cores.
 *
 * Needs root, `nginx` and `wireguard-go`. Everything runs in a network namespace of its own.
 *
 * @module
 */

import { ok } from "node:assert/strict";
import { DEFAULT_SEED } from "../../lab/fleet/fleet.ts";
import { hardwareOf } from "../../lab/hardware.ts";
import { findKubernetesPrograms } from "../../lab/kubernetes/real/programs.ts";
import { readDirectKubeconfig } from "../support/secured_cluster.ts";
import { TextLineStream } from "../support/line_stream.ts";
import { isPossible, must, note } from "../support/wireguard_go.ts";
import { median, report, sized } from "./figures.ts";
import { startProgram } from "./line_process.ts";
import { CLIENTS, measureRound, type Round, type Route, warmUp, WATCHES } from "./proxy_client.ts";
import type { MachineRequest } from "./proxy_machine.ts";
import { childrenOf, startNginx } from "./proxy_nginx.ts";

const WARM_UP_MS = sized(5_000, 2_000);
const PHASE_MS = sized(2_000, 1_000);
const ROUNDS = sized(3, 1);
const IN_NAMESPACE = "--in-namespace";

async function directRoute(directory: string, machinePid: number): Promise<Route> {
  const { clusters: [{ cluster }], users: [{ user }] } = readDirectKubeconfig(directory);
  const tls = {
    caCerts: [atob(cluster["certificate-authority-data"])],
    cert: atob(user["client-certificate-data"]),
    key: atob(user["client-key-data"]),
  };
  // Each program of Kubernetes runs under a shell.
  const api = (await Promise.all((await childrenOf(machinePid)).map(childrenOf))).flat();
  const pids = { proxy: [], machine: [], api };
  return { url: cluster.server, tls, headers: {}, pids };
}

async function startRoutes(cleanup: AsyncDisposableStack) {
  const programs = findKubernetesPrograms();
  ok(programs, "The programs of Kubernetes are not on the path; see docs/reference/lab.md");
  const directory = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const server = new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", import.meta.resolve("./proxy_server.ts"), hardwareOf(DEFAULT_SEED, 1).uuid],
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  cleanup.defer(async () => void await Promise.all([server.stdin.close(), server.status]));
  const lines = server.stdout.pipeThrough(new TextDecoderStream()).pipeThrough(new TextLineStream())
    .getReader();
  const machine = cleanup.adopt(startProgram("proxy_machine.ts"), (program) => program.stop());
  const kubernetes = { programs, directory: `${directory}/kubernetes` };
  const kernelArgs = (await lines.read()).value ?? "";
  await machine.ask({ kind: "machine", kernelArgs, kubernetes } satisfies MachineRequest);
  const { url, token, ca } = JSON.parse((await lines.read()).value ?? "");
  const direct = await directRoute(directory, machine.pid);
  const ours: Route = {
    url,
    tls: { caCerts: [ca] },
    headers: { authorization: `Bearer ${token}` },
    pids: { ...direct.pids, proxy: [server.pid], machine: [machine.pid] },
  };
  const [cluster] = Deno.readDirSync(kubernetes.directory);
  const nginx = await startNginx(direct, `${kubernetes.directory}/${cluster?.name}`, cleanup);
  return { ours, direct, nginx };
}

async function main(): Promise<void> {
  await must("ip", "link", "set", "lo", "up");
  await using cleanup = new AsyncDisposableStack();
  const routes = await startRoutes(cleanup);
  const names = ["ours", "direct", "nginx"] as const;
  const rounds: Record<typeof names[number], Round[]> = { ours: [], direct: [], nginx: [] };
  for (const name of names) await warmUp(routes[name], WARM_UP_MS);
  for (let round = 0; round < ROUNDS; round++) {
    for (const name of names) rounds[name].push(await measureRound(routes[name], PHASE_MS));
  }
  const compare = (peer: "direct" | "nginx", name: string, key: keyof Round, unit = "ms"): void => {
    const of = (all: Round[]): number => median(all.map((round) => round[key]));
    const title = peer === "direct" ? name : `against nginx: ${name}`;
    report(title, of(rounds.ours), unit, { peer, peerValue: of(rounds[peer]) });
  };
  for (const peer of ["direct", "nginx"] as const) {
    const listing = `get nodes, ${CLIENTS} clients`;
    compare(peer, listing, "rate", "requests/s");
    compare(peer, `${listing} beside ${WATCHES} watches`, "watched", "requests/s");
    compare(peer, "first byte, open connection", "kept");
    compare(peer, "first byte, new connection", "fresh");
    compare(peer, `a write reaches ${WATCHES} watches`, "event");
    compare(peer, "CPU of Kubernetes per request", "apiCpu");
  }
  compare("nginx", "CPU of the proxy per request, tunnel included", "proxyCpu");
  compare("nginx", "CPU of the emulated machine per request", "machineCpu");
}

if (Deno.args.includes(IN_NAMESPACE)) await main();
else {
  ok(isPossible, `Cannot compare${note}`);
  const args = ["--net", Deno.execPath(), "run", "-A", import.meta.url, IN_NAMESPACE];
  Deno.exit((await new Deno.Command("unshare", { args }).spawn().status).code);
}
