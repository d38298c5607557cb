// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates a cluster over a slow and lossy line, patches its network, upgrades it and backs it up,
 * with `batuta ctl` and the default timers. Fails if one of the commands fails.
 *
 * Usage: `slow_line_bench.ts [ROUND_TRIP_MS]`. Four machines at 1,200 ms take about 40 minutes.
 * Without a size, the cluster has one machine at 600 ms.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { startFleet } from "../../lab/fleet/fleet.ts";
import { seededRandom } from "../../lib/base/testing_random.ts";
import { SEED } from "../../lib/base/testing_seed.ts";
import { bindUdp } from "../../link/udp/udp.ts";
import { LABEL_READY_TO_USE } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { ctl, startServerProcess, TALOS_VERSION } from "../support/server_process.ts";
import { sized } from "./figures.ts";
import { type Goal, logUnexpectedExit, untilAll } from "./fleet_client.ts";
import { secondsSince, show } from "./fleet_site.ts";

const ROUND_TRIP_MS = Number(Deno.args[0] ?? sized(600, 100));
const [CONTROL_PLANES, WORKERS] = Deno.args.length > 0 ? [3, 1] : [1, 0];

/** The share of datagrams that are lost, in each direction. */
const LOSS = 0.02;

const JOIN_MS = 300_000;
const NEXT_TALOS = "1.13.9";
const PATCH = "machine: {network: {extraHostEntries: [{ip: 192.0.2.7, aliases: [a.example.org]}]}}";

const IS_AVAILABLE: Goal = {
  type: MachineStatus,
  holds: (raw) =>
    LABEL_READY_TO_USE in raw.metadata.labels && raw.decode(MachineStatus.schema).maintenance,
};

const random = seededRandom(SEED);

function transmit(datagram: Uint8Array, arrive: (copy: Uint8Array) => void): void {
  const copy = Uint8Array.from(datagram);
  if (random() >= LOSS) void systemClock.sleep(ROUND_TRIP_MS / 2).then(() => arrive(copy));
}

const bindSlowUdp: typeof bindUdp = (hostname, port) => {
  const socket = bindUdp(hostname, port);
  let isOpen = true;
  return {
    port: socket.port,
    run: (handler) =>
      socket.run((datagram, from) => transmit(datagram, (copy) => isOpen && handler(copy, from))),
    send: (datagram, to) => transmit(datagram, (copy) => isOpen && socket.send(copy, to)),
    close: () => {
      isOpen = false;
      socket.close();
    },
  };
};

async function measure(directory: string): Promise<void> {
  await using server = await startServerProcess({
    versions: { [TALOS_VERSION]: ["1.34.1"], [NEXT_TALOS]: ["1.34.1"] },
    settings: { etcdBackup: { folder: `${directory}/backups` } },
  });
  logUnexpectedExit(server);
  const count = CONTROL_PLANES + WORKERS;
  const { kernelArgs, state } = server;
  const fleet = startFleet({ kernelArgs, count, bindAddress: "127.0.0.1", bindUdp: bindSlowUdp });
  await using cleanup = new AsyncDisposableStack();
  cleanup.defer(() => fleet.close());
  await untilAll(state, IS_AVAILABLE, count, AbortSignal.timeout(JOIN_MS));
  await Deno.writeTextFile(`${directory}/patch.yaml`, PATCH);
  const size = [`--control-planes=${CONTROL_PLANES}`, `--workers=${WORKERS}`];
  const wait = ["--yes", "--wait", "--timeout=40m"];
  const commands = {
    "creation": ["cluster", "create", "edge", `--talos=${TALOS_VERSION}`, ...size, ...wait],
    "backup": ["backup", "create", "edge"],
    "network patch": [
      "patch",
      "create",
      "hosts",
      "-c",
      "edge",
      "-f",
      `${directory}/patch.yaml`,
      ...wait,
    ],
    "Talos upgrade": ["cluster", "upgrade", "edge", `--talos=${NEXT_TALOS}`, ...wait],
  };
  const name = `${CONTROL_PLANES} + ${WORKERS} machines at ${ROUND_TRIP_MS} ms and ${
    LOSS * 100
  }% loss`;
  for (const [operation, args] of Object.entries(commands)) {
    const startMs = performance.now();
    const [code, output] = await ctl(server, ...args);
    console.error(output);
    if (code !== 0) throw new Error(`The ${operation} has failed with exit code ${code}`);
    show(`${name}: ${operation}`, secondsSince(startMs), "s");
  }
}

if (import.meta.main) {
  if (!(ROUND_TRIP_MS > 0)) {
    throw new Error(`"${Deno.args[0]}" is not a valid size: give a round-trip time in ms`);
  }
  const directory = await Deno.makeTempDir();
  await measure(directory).finally(() => Deno.remove(directory, { recursive: true }));
}
