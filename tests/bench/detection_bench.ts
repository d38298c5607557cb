// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures the time from a worker's failure until its status is not ready. The workers of each kind of
 * failure fail one after the other, so that they meet the probes at different times.
 *
 * `BATUTA_BENCH_BASELINE` names the executable of an earlier release. The figures depend only on
 * timers, so both run at the same time.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { startFleet } from "../../lab/fleet/fleet.ts";
import type { EmulatedMachine } from "../../lab/machine.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { NodeUniqueTokenStatus } from "../../resources/link/link.ts";
import { writeExecutable } from "../support/program.ts";
import { startServerProcess } from "../support/server_process.ts";
import { sized } from "./figures.ts";
import { createCluster, type Goal, untilAll } from "./fleet_client.ts";
import { BASELINE } from "./fleet_launcher.ts";
import { secondsSince, show } from "./fleet_site.ts";
import { goal } from "./rollout_site.ts";

const FAILURES: readonly (readonly [name: string, cause: (machine: EmulatedMachine) => unknown])[] =
  [
    ["a crashed kubelet", (machine) => machine.failService("kubelet")],
    ["a hung Talos API", (machine) => machine.hangApi("apid")],
    ["a power cut", (machine) => machine.powerOff()],
  ];

const CONTROL_PLANES = 3;
const WORKERS_PER_FAILURE = sized(6, 1);

/** Together, the failures of one kind span the longest interval between two probes. */
const STEP_MS = 5_000;

/** After this time, the cluster's load balancer counts as unused. */
const SETTLE_MS = sized(70_000, 1_000);

const IS_READY = goal(ClusterMachineStatus, ({ ready }) => ready);

function isDown(id: string): Goal {
  return { ...IS_READY, holds: (raw) => raw.metadata.id === id && !IS_READY.holds(raw) };
}

/** The longest time for each kind of failure, in seconds. */
async function measure(program: string): Promise<number[]> {
  await using cleanup = new AsyncDisposableStack();
  const { state, kernelArgs } = cleanup.use(await startServerProcess({ program }));
  const count = CONTROL_PLANES + FAILURES.length * WORKERS_PER_FAILURE;
  const fleet = startFleet({ kernelArgs, count, seed: "bench" });
  cleanup.defer(() => fleet.close());
  const signal = AbortSignal.timeout(500_000);
  await untilAll(state, { type: NodeUniqueTokenStatus, holds: () => true }, count, signal);
  await createCluster(state, "site", fleet.machines.map(({ uuid }) => uuid));
  await untilAll(state, IS_READY, count, signal);
  await systemClock.sleep(SETTLE_MS);
  const workers = fleet.machines.slice(CONTROL_PLANES);
  return await Promise.all(FAILURES.map(async ([, cause]) => {
    const times = workers.splice(0, WORKERS_PER_FAILURE).map(async (machine, at) => {
      await systemClock.sleep(at * STEP_MS);
      const startMs = performance.now();
      await cause(machine);
      await untilAll(state, isDown(machine.uuid), 1, signal);
      return secondsSince(startMs);
    });
    return Math.max(...await Promise.all(times));
  }));
}

await using cleanup = new AsyncDisposableStack();
const program = cleanup.adopt(await Deno.makeTempFile(), (path) => Deno.remove(path));
await writeExecutable(program);
const [own, baseline] = await Promise.all([
  measure(program),
  BASELINE === undefined ? undefined : measure(BASELINE),
]);
for (const [at, [name]] of FAILURES.entries()) {
  const peerValue = baseline?.[at];
  const peer = peerValue === undefined ? undefined : { peer: "baseline", peerValue };
  show(`${name}: longest time until not ready`, own[at] ?? NaN, "s", peer);
}
