// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Measures `batuta apply` of the executable: on a cluster that runs its files, and with a new node
 * label. Six machines run at their real pace with the default timers, beside a server that rolls out
 * the same label. The size is the number of nodes whose CPU and memory are compared with those six.
 *
 * @module
 */

import { strictEqual } from "node:assert/strict";
import { paceAt } from "../../lab/machine_core.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { type ApplySite, startApplySite } from "../apply/fixture.ts";
import { writeExecutable } from "../support/program.ts";
import { createResource } from "../support/server_process.ts";
import { cpuMs, median, residentKib, sized } from "./figures.ts";
import { untilAll } from "./fleet_client.ts";
import { secondsSince, show } from "./fleet_site.ts";
import { CLUSTER, HAS_LABEL, readSizes, startCluster } from "./rollout_site.ts";

const SMALL = { controlPlanes: sized(3, 1), workers: sized(3, 1) };
const FEW = SMALL.controlPlanes + SMALL.workers;
const SPEED = sized(1, 50);
const LABEL = "machine: {nodeLabels: {example.org/team: bench}}";
const ROLLOUT_MS = 5 * 60_000;

interface Cost {
  readonly seconds: number;
  readonly cpuSeconds: number;
  readonly peakMib: number;
}

async function measureRun(site: ApplySite): Promise<Cost> {
  const [beforeMs, startMs] = [await cpuMs(Deno.pid, "children"), performance.now()];
  const { child, ended } = site.start("apply", "--yes");
  let peakKib = 0;
  do peakKib = await residentKib(child.pid, "VmHWM").catch(() => peakKib); while (
    !await Promise.race([ended, systemClock.sleep(20)])
  );
  const [seconds, { code, output }] = [secondsSince(startMs), await ended];
  strictEqual(code, 0, output);
  site.assertConverged();
  const cpuSeconds = (await cpuMs(Deno.pid, "children") - beforeMs) / 1000;
  return { seconds, cpuSeconds, peakMib: peakKib / 1024 };
}

async function measureApply(
  program: string,
  nodes: number,
  speed: number,
): Promise<Record<"unchanged" | "label", Cost>> {
  const { controlPlanes } = SMALL;
  const options = { controlPlanes, workers: nodes - controlPlanes, pace: paceAt(speed) };
  await using site = await startApplySite(options, [program]);
  const runs: Cost[] = [];
  while (runs.length < sized(3, 1)) runs.push(await measureRun(site));
  const of = (field: keyof Cost): number => median(runs.map((run) => run[field]));
  const unchanged = {
    seconds: of("seconds"),
    cpuSeconds: of("cpuSeconds"),
    peakMib: of("peakMib"),
  };
  site.render(LABEL);
  return { unchanged, label: await measureRun(site) };
}

async function measureServer(program: string): Promise<number> {
  await using cleanup = new AsyncDisposableStack();
  const { server: { state } } = await startCluster(cleanup, program, { ...SMALL, speed: SPEED });
  const startMs = performance.now();
  await createResource(state, ConfigPatch, "500-label", { data: LABEL }, {
    [LABEL_CLUSTER]: CLUSTER,
  });
  await untilAll(state, HAS_LABEL, FEW, AbortSignal.timeout(ROLLOUT_MS));
  return secondsSince(startMs);
}

await using cleanup = new AsyncDisposableStack();
const folder = cleanup.adopt(
  await Deno.makeTempDir(),
  (path) => Deno.remove(path, { recursive: true }),
);
const program = `${folder}/batuta`;
await writeExecutable(program);

const few = await measureApply(program, FEW, SPEED);
show(`${FEW} unchanged nodes`, few.unchanged.seconds, "s");
show(`${FEW} unchanged nodes: peak memory`, few.unchanged.peakMib, "MiB");
show(`${FEW} unchanged nodes: CPU`, few.unchanged.cpuSeconds, "s");
const server = { peer: "server", peerValue: await measureServer(program) };
show(`a label on ${FEW} nodes`, few.label.seconds, "s", server);
show(`a label on ${FEW} nodes: peak memory`, few.label.peakMib, "MiB");
show(`a label on ${FEW} nodes: CPU`, few.label.cpuSeconds, "s");
for (const nodes of readSizes(sized(100, 4))) {
  const { unchanged, label } = await measureApply(program, nodes, 50);
  show(`${nodes} unchanged nodes: peak memory`, unchanged.peakMib, "MiB");
  show(`${nodes} unchanged nodes: CPU`, unchanged.cpuSeconds, "s");
  show(`a label on ${nodes} nodes`, label.seconds, "s");
  show(`a label on ${nodes} nodes: peak memory`, label.peakMib, "MiB");
  show(`a label on ${nodes} nodes: CPU`, label.cpuSeconds, "s");
}
