// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures what a small site costs at rest: the empty server's memory, the growth of its cache, the
 * tunnel traffic of three control planes, and the disk writes of their kernel logs.
 *
 * `BATUTA_BENCH_BASELINE` names the executable of an earlier release. No figure depends on speed, so
 * both run at the same time.
 *
 * @module
 */

import { createSocket, type Socket } from "node:dgram";
import { once } from "node:events";
import { join } from "node:path";
import { DatabaseSync } from "node:sqlite";
import { systemClock } from "../../lib/base/clock.ts";
import { startFleet } from "../../lab/fleet/fleet.ts";
import { KubernetesStatus } from "../../resources/kubernetes/nodes.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { listFiles } from "../../scripts/tree.ts";
import { freeUdpPort } from "../support/ports.ts";
import { writeExecutable } from "../support/program.ts";
import { listResources, startServerProcess, within } from "../support/server_process.ts";
import { residentKib, sized } from "./figures.ts";
import { createCluster } from "./fleet_client.ts";
import { BASELINE } from "./fleet_launcher.ts";
import { show } from "./fleet_site.ts";

/** V8 shrinks an idle heap after about 40 s, and a load balancer counts as unused after 60 s. */
const SETTLE_MS = sized(70_000, 1_000);

/** Two WireGuard rekey intervals, and one renewal of each Kubernetes watch. */
const TRAFFIC_MS = sized(240_000, 2_000);

const LOG_LINES = sized(60, 2);
const DAY_MS = 86_400_000;

/** The IPv4 and UDP headers of a datagram. */
const HEADER_BYTES = 28;

type Figure = readonly [name: string, value: number, unit: string];

/** Relays datagrams between machines and a port, and counts their bytes in both directions. */
async function startRelay(serverPort: number) {
  const front = createSocket("udp4").bind(0, "127.0.0.1");
  await once(front, "listening");
  const backs = new Map<number, Socket>();
  const relay = {
    port: front.address().port,
    bytes: 0,
    [Symbol.dispose]: () => [front, ...backs.values()].forEach((socket) => socket.close()),
  };
  const send = (socket: Socket, datagram: Uint8Array, port: number): void => {
    relay.bytes += datagram.length + HEADER_BYTES;
    socket.send(datagram, port, "127.0.0.1");
  };
  front.on("message", (datagram, { port }) => {
    const back = backs.get(port) ??
      createSocket("udp4", (reply) => send(front, reply, port)).bind(0, "127.0.0.1");
    backs.set(port, back);
    send(back, datagram, serverPort);
  });
  return relay;
}

/** The size of a cache without SQLite's write-ahead logs, which a clean exit may leave or merge. */
function cacheBytes(folder: string): number {
  for (const log of listFiles(folder).filter((name) => name.endsWith("-wal"))) {
    const database = new DatabaseSync(join(folder, log.replace(/-wal$/, "")));
    database.exec("PRAGMA wal_checkpoint(TRUNCATE)");
    database.close();
  }
  return listFiles(folder).reduce((sum, name) => sum + Deno.statSync(join(folder, name)).size, 0);
}

async function writtenBytes(pid: number): Promise<number> {
  return Number(/^write_bytes: (\d+)/m.exec(await Deno.readTextFile(`/proc/${pid}/io`))?.[1]);
}

async function measure(program: string, cache: string): Promise<Figure[]> {
  const port = freeUdpPort();
  using relay = await startRelay(port);
  const wireguard = { mode: "user", port, advertisedEndpoint: `127.0.0.1:${relay.port}` };
  await using server = await startServerProcess({
    program,
    env: { DENO_DIR: cache },
    settings: { wireguard, ui: { enabled: true } },
  });
  const sizes = [];
  while (sizes.length < 3) {
    await server.end("SIGTERM");
    sizes.push(cacheBytes(cache));
    await server.start();
  }
  await systemClock.sleep(SETTLE_MS);
  const figures: Figure[] = [
    ["empty server: idle RSS", await residentKib(server.pid) / 1024, "MiB"],
    ["cache growth for each start", (Number(sizes[2]) - Number(sizes[1])) / 1000, "KB"],
  ];

  await using cleanup = new AsyncDisposableStack();
  const { state, kernelArgs, pid } = server;
  const fleet = startFleet({ kernelArgs, count: 3, seed: "bench" });
  cleanup.defer(() => fleet.close());
  const hasJoined = async () => (await listResources(state, NodeUniqueTokenStatus)).length === 3;
  await within(300_000, "the machines join", hasJoined);
  await createCluster(state, "site", fleet.machines.map(({ uuid }) => uuid));
  await within(600_000, "the nodes are ready", async () => {
    const [status] = await listResources(state, KubernetesStatus);
    return status?.spec.nodes.filter(({ ready }) => ready).length === 3;
  });
  await systemClock.sleep(SETTLE_MS);
  const [idleBytes, idleMs] = [relay.bytes, performance.now()];
  await systemClock.sleep(TRAFFIC_MS);
  const perDay = (relay.bytes - idleBytes) * DAY_MS / (performance.now() - idleMs);
  figures.push(["three idle control planes: tunnel traffic", perDay / 1e6, "MB a day"]);

  const before = await writtenBytes(pid);
  for (let line = 0; line < LOG_LINES; line++) {
    fleet.machines[0]?.writeLog(`eth0: link is up, ${line}`);
    await systemClock.sleep(1_000);
  }
  // The last commit follows within a second.
  await systemClock.sleep(1_000);
  const perLine = (await writtenBytes(pid) - before) / LOG_LINES;
  return [...figures, ["disk writes for a log line, at one a second", perLine / 1000, "KB"]];
}

await using cleanup = new AsyncDisposableStack();
const folder = await Deno.makeTempDir();
cleanup.defer(() => Deno.remove(folder, { recursive: true }));
await writeExecutable(`${folder}/batuta`);
const [own, baseline] = await Promise.all([
  measure(`${folder}/batuta`, `${folder}/cache`),
  BASELINE === undefined ? undefined : measure(BASELINE, `${folder}/baseline-cache`),
]);
for (const [at, [name, value, unit]] of own.entries()) {
  const peerValue = baseline?.[at]?.[1];
  show(name, value, unit, peerValue === undefined ? undefined : { peer: "baseline", peerValue });
}
