// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures how long a label takes to reach the workers of one cluster, with the default timers and
 * machines at their real pace. The sizes are numbers of workers.
 *
 * The executable in `BATUTA_BENCH_BASELINE` must have waves, which came with 0.4.0.
 *
 * @module
 */

import { cpuMs, residentKib, sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { secondsSince } from "./fleet_site.ts";
import {
  compare,
  type Figure,
  HAS_LABEL,
  labelWorkers,
  readSizes,
  startCluster,
} from "./rollout_site.ts";

const ROLLOUT_MS = 20 * 60_000;

async function measure(program: string, workers: number): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const { server } = await startCluster(cleanup, program, {
    controlPlanes: sized(3, 1),
    workers,
    speed: sized(1, 50),
  });
  const [startMs, beforeMs] = [performance.now(), await cpuMs(server.pid)];
  await labelWorkers(server);
  const signal = AbortSignal.timeout(ROLLOUT_MS);
  const passed = new Set<string>();
  const holds: typeof HAS_LABEL.holds = (raw) => {
    const [{ id }, hasPassed] = [raw.metadata, HAS_LABEL.holds(raw)];
    if (hasPassed && !passed.has(id) && passed.add(id).size % 50 === 0) {
      console.error(`  ${passed.size} workers after ${secondsSince(startMs).toFixed(0)} s`);
    }
    return hasPassed;
  };
  await untilAll(server.state, { ...HAS_LABEL, holds }, workers, signal);
  const name = `a label on ${workers} workers`;
  return [
    [name, secondsSince(startMs), "s"],
    [`${name}: CPU for each worker`, (await cpuMs(server.pid) - beforeMs) / 1000 / workers, "s"],
    [`${name}: peak RSS`, await residentKib(server.pid, "VmHWM") / 1024, "MiB"],
  ];
}

await compare(readSizes(sized(100, 7)).map((workers) => (program) => measure(program, workers)));
