// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the time and server resources needed for machines to join and form a cluster.
 *
 * The server is a process of its own on a SQLite state; the machines run in this one. Machine and
 * server share the cores, so compare figures of one run.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Fleet, startFleet } from "../../lab/fleet/fleet.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import {
  listResources,
  type ServerProcess,
  startServerProcess,
} from "../support/server_process.ts";
import { report, residentKib, sized } from "./figures.ts";
import { createCluster } from "./fleet_client.ts";

/** The polling interval, in ms, and so the resolution of the measured times. */
const LOOK_EVERY_MS = 20;

/** Bounds each measurement, in ms. */
const DEADLINE_MS = 120_000;

/** Machines of the measurement without a cluster. */
const FLEET_SIZE = sized(50, 20);

/** Waits for a condition and returns the seconds since `start`. */
async function secondsUntil(start: number, holds: () => Promise<boolean>): Promise<number> {
  while (!await holds()) {
    if (performance.now() - start > DEADLINE_MS) {
      throw new Error("Timed out waiting for a condition");
    }
    await systemClock.sleep(LOOK_EVERY_MS);
  }
  return (performance.now() - start) / 1000;
}

/** Machines that the server has a connection to and an inventory of. */
async function countInventoried(state: State): Promise<number> {
  const statuses = await listResources(state, MachineStatus);
  return statuses.filter(({ spec }) =>
    spec.connected && (spec.hardware?.blockdevices.length ?? 0) > 0
  ).length;
}

/** Runs a measurement with a server and a fleet of its own. */
async function withFleet(
  count: number,
  measure: (server: ServerProcess, fleet: Fleet, start: number) => Promise<void>,
): Promise<void> {
  await using server = await startServerProcess({ serviceAccountKeyType: "auto" });
  if (count > 1) report("server RSS", await residentKib(server.pid) / 1024, "MiB");
  const start = performance.now();
  const fleet = startFleet({ kernelArgs: server.kernelArgs, count, seed: "bench" });
  try {
    await measure(server, fleet, start);
  } finally {
    await fleet.close();
  }
}

async function measureCluster(
  { state }: ServerProcess,
  fleet: Fleet,
  start: number,
): Promise<void> {
  const joined = await secondsUntil(start, async () => await countInventoried(state) === 1);
  report("first machine joined, with inventory", joined, "s");
  const created = performance.now();
  await createCluster(state, "bench", fleet.machines.map(({ uuid }) => uuid));
  const running = await secondsUntil(created, async () => {
    const statuses = await listResources(state, ClusterStatus);
    return statuses.some(({ spec }) => spec.ready);
  });
  report("cluster of one machine ready", running, "s");
}

async function measureJoins(
  { state, pid }: ServerProcess,
  _fleet: Fleet,
  start: number,
): Promise<void> {
  const all = await secondsUntil(start, async () => await countInventoried(state) === FLEET_SIZE);
  report(`${FLEET_SIZE} machines joined, with inventory`, all, "s");
  report(`server RSS with ${FLEET_SIZE} machines`, await residentKib(pid) / 1024, "MiB");
}

if (import.meta.main) {
  await withFleet(1, measureCluster);
  await withFleet(FLEET_SIZE, measureJoins);
}
