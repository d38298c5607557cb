// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures what the pods of a cluster cost the server: the plan of a reboot, and the reboot of two
 * workers, one after the other. The pods are read through the tunnel. The sizes are numbers of pods.
 *
 * The executable in `BATUTA_BENCH_BASELINE` must be 0.6.0 or newer. It runs only up to 30,000 pods.
 *
 * @module
 */

import { systemClock } from "../../lib/base/clock.ts";
import { MachineDisruptionSpec_Step as Step } from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { ctl } from "../support/server_process.ts";
import { cpuMs, residentKib, sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import type { Release } from "./fleet_launcher.ts";
import { secondsSince } from "./fleet_site.ts";
import { startProgram } from "./line_process.ts";
import {
  CLUSTER,
  compare,
  type Figure,
  goal,
  readSizes,
  startCluster,
  WORKERS,
} from "./rollout_site.ts";

const ROLLOUT_MS = 15 * 60_000;
const MAX_BASELINE_PODS = 30_000;

const IS_DRAINED = goal(MachineDisruption, ({ step }) => step === Step.READY);

async function measure(program: string, release: Release, pods: number): Promise<Figure[]> {
  if (release === "baseline" && pods > MAX_BASELINE_PODS) return [];
  await using cleanup = new AsyncDisposableStack();
  const layout = { controlPlanes: 1, workers: 3, speed: 50, maxParallelism: 1 };
  const { server, lab } = await startCluster(cleanup, program, layout);
  await lab.ask({ pods });
  const asker = cleanup.adopt(startProgram("./answer_times.ts"), (each) => each.stop("kill"));
  const url = `http://127.0.0.1:${server.apiPort}/healthz`;
  await asker.ask(url);
  await systemClock.sleep(1_000);
  await asker.ask(url);
  // Resets the peak of the resident memory.
  await Deno.writeTextFile(`/proc/${server.pid}/clear_refs`, "5");
  const [beforeKib, beforeMs] = [await residentKib(server.pid), await cpuMs(server.pid)];

  const drained = new Set<string>();
  const bytes: Promise<unknown>[] = [];
  const holds: typeof IS_DRAINED.holds = (raw) => {
    if (IS_DRAINED.holds(raw) && !drained.has(raw.metadata.id)) {
      drained.add(raw.metadata.id);
      bytes.push(lab.ask({ sentBytes: true }));
    }
    return drained.size >= 2;
  };
  const startMs = performance.now();
  const [code, plan] = await ctl(
    server,
    "cluster",
    "reboot",
    CLUSTER,
    "--set",
    WORKERS,
    "--yes",
    "--no-wait",
  );
  if (code !== 0) throw new Error(`The reboot has not started: ${plan}`);
  const planSeconds = secondsSince(startMs);
  console.error(plan);
  await untilAll(server.state, { ...IS_DRAINED, holds }, 1, AbortSignal.timeout(ROLLOUT_MS));
  const [first = NaN, second = NaN] = await Promise.all(bytes) as number[];
  const name = `${pods.toLocaleString("en")} pods`;
  return [
    [`${name}: added memory`, (await residentKib(server.pid, "VmHWM") - beforeKib) / 1024, "MiB"],
    [`${name}: longest block`, Math.max(...await asker.ask(url) as number[]), "ms"],
    [`${name}: JSON for a further drained node`, (second - first) / 1e3, "kB"],
    [`${name}: CPU for a plan and two drains`, (await cpuMs(server.pid) - beforeMs) / 1000, "s"],
    [`${name}: the plan of a reboot`, planSeconds, "s"],
    [`${name}: a plan and two drains`, secondsSince(startMs), "s"],
  ];
}

await compare(
  readSizes(...sized([30_000], [600])).map((pods) => (program, release) =>
    measure(program, release, pods)
  ),
);
