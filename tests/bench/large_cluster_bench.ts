// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures how long a label takes to reach the workers of one cluster, with the default timers and
 * machines at their real pace. The sizes are numbers of workers.
 *
 * The executable in `BATUTA_BENCH_BASELINE` changes one worker at a time, so it is stopped after three
 * minutes and its time is extrapolated.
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
  type Release,
  startCluster,
} from "./rollout_site.ts";

const ROLLOUT_MS = 20 * 60_000;
const BASELINE_MS = sized(180_000, 30_000);

async function measure(release: Release, workers: number): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const server = await startCluster(cleanup, release, {
    controlPlanes: sized(3, 1),
    workers,
    speed: sized(1, 50),
  });
  const [startMs, beforeMs] = [performance.now(), await cpuMs(server.pid)];
  await labelWorkers(server);
  const signal = AbortSignal.timeout(release.isBaseline ? BASELINE_MS : ROLLOUT_MS);
  /** When each worker had passed, in seconds. */
  const passed = new Map<string, number>();
  const holds: typeof HAS_LABEL.holds = (raw) => {
    const [{ id }, hasPassed] = [raw.metadata, HAS_LABEL.holds(raw)];
    if (hasPassed && !passed.has(id)) {
      passed.set(id, secondsSince(startMs));
      if (passed.size % 50 === 0) {
        console.error(`  ${passed.size} workers after ${secondsSince(startMs).toFixed(0)} s`);
      }
    }
    return hasPassed;
  };
  await untilAll(server.state, { ...HAS_LABEL, holds }, workers, signal).catch((error) => {
    if (!release.isBaseline || !signal.aborted || passed.size < 2) throw error;
  });
  const times = [...passed.values()];
  const [first = 0, last = 0] = [times[0], times.at(-1)];
  const isWhole = passed.size === workers;
  const seconds = isWhole ? last : first + (last - first) / (passed.size - 1) * (workers - 1);
  const name = `a label on ${workers} workers`;
  return [
    [name, seconds, "s", isWhole ? "" : `extrapolated from ${passed.size} workers`],
    [
      `${name}: CPU for each worker`,
      (await cpuMs(server.pid) - beforeMs) / 1000 / passed.size,
      "s",
    ],
    [`${name}: peak RSS`, await residentKib(server.pid, "VmHWM") / 1024, "MiB"],
  ];
}

await compare(readSizes(sized(100, 7)).map((workers) => (release) => measure(release, workers)));
