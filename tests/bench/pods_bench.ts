// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures what the pods of a cluster cost the server: at rest, for the plan of a Talos upgrade, which
 * includes a survey, and for the reboot of two workers, one after the other. The pods are read through
 * the tunnel. It also measures `check`. The sizes are numbers of pods.
 *
 * The executable in `BATUTA_BENCH_BASELINE` must be 0.6.0 or newer. The baseline, the rest and `check`
 * are measured only up to 30,000 pods.
 *
 * @module
 */

import { execFile } from "node:child_process";
import { promisify } from "node:util";
import { systemClock } from "../../lib/base/clock.ts";
import { MachineDisruptionSpec_Step as Step } from "../../proto/gen/batuta/disruption_pb.ts";
import { MachineDisruption } from "../../resources/maintenance/disruption.ts";
import { BATUTA, type Program } from "../support/program.ts";
import { cpuMs, idleShare, residentKib, sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { BASELINE, type Release } from "./fleet_launcher.ts";
import { secondsSince } from "./fleet_site.ts";
import { startProgram } from "./line_process.ts";
import { measureCheck } from "./pods_check.ts";
import {
  CLUSTER,
  compare,
  type Figure,
  goal,
  NEXT,
  readSizes,
  startCluster,
  WORKERS,
} from "./rollout_site.ts";

/** A baseline whose drains take longer gives only its memory and its longest block, in ms. */
const ROLLOUT_MS = { current: 10 * 60_000, baseline: 60_000 };
const MAX_COMPARED_PODS = 30_000;

/** V8 shrinks an idle heap after about 40 s. */
const [SETTLE_MS, IDLE_MS] = [sized(25_000, 0), sized(15_000, 1_000)];

const IS_DRAINED = goal(MachineDisruption, ({ step }) => step === Step.READY);

async function measureIdle(name: string, pid: number): Promise<Figure[]> {
  await systemClock.sleep(SETTLE_MS);
  const share = await idleShare(pid, IDLE_MS);
  return [
    [`${name}: idle memory`, await residentKib(pid) / 1024, "MiB"],
    [`${name}: idle CPU`, 100 * share, "% of a core"],
  ];
}

async function measure(program: string, release: Release, pods: number): Promise<Figure[]> {
  if (release === "baseline" && pods > MAX_COMPARED_PODS) return [];
  await using cleanup = new AsyncDisposableStack();
  const layout = { controlPlanes: 1, workers: 3, speed: 50, maxParallelism: 1 };
  const { server, lab } = await startCluster(cleanup, program, layout);
  await lab.ask({ pods });
  const name = `${pods.toLocaleString("en")} pods`;
  const idle = pods > MAX_COMPARED_PODS ? [] : await measureIdle(name, server.pid);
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
  // The current CLI does not work with an earlier server.
  const [client, ...leading]: Program = release === "baseline" && BASELINE ? [BASELINE] : BATUTA;
  const timePlan = async (...args: string[]): Promise<number> => {
    const startMs = performance.now();
    const endpoint = `--endpoint=http://127.0.0.1:${server.apiPort}`;
    const command = [...leading, "ctl", "cluster", ...args, endpoint];
    console.error((await promisify(execFile)(client, command)).stdout);
    return secondsSince(startMs);
  };
  const startMs = performance.now();
  const upgradeSeconds = await timePlan(
    "upgrade",
    CLUSTER,
    "--talos",
    NEXT.talosVersion,
    "--dry-run",
  );
  const rebootSeconds = await timePlan("reboot", CLUSTER, "--set", WORKERS, "--yes", "--no-wait");
  const limit = AbortSignal.timeout(ROLLOUT_MS[release]);
  await untilAll(server.state, { ...IS_DRAINED, holds }, 1, limit).catch((error) => {
    if (release === "current" || !limit.aborted) throw error;
    console.error(`The baseline has drained ${drained.size} of two nodes in its time`);
  });
  const [first = NaN, second = NaN] = await Promise.all(bytes) as number[];
  const figures: Figure[] = [
    ...idle,
    [`${name}: added memory`, (await residentKib(server.pid, "VmHWM") - beforeKib) / 1024, "MiB"],
    [`${name}: longest block`, Math.max(...await asker.ask(url) as number[]), "ms"],
    [`${name}: the first plan, of an upgrade`, upgradeSeconds, "s"],
    [`${name}: the next plan, of a reboot`, rebootSeconds, "s"],
  ];
  return drained.size < 2 ? figures : [
    ...figures,
    [`${name}: JSON for a further drained node`, (second - first) / 1e3, "kB"],
    [`${name}: CPU for two plans and two drains`, (await cpuMs(server.pid) - beforeMs) / 1000, "s"],
    [`${name}: two plans and two drains`, secondsSince(startMs), "s"],
  ];
}

await compare(
  readSizes(...sized([30_000], [600])).flatMap((pods) => [
    (program: string, release: Release) => measure(program, release, pods),
    ...pods > MAX_COMPARED_PODS ? [] : [
      (program: string, release: Release) => measureCheck(program, pods, release === "current"),
    ],
  ]),
);
