// SPDX-License-Identifier: AGPL-3.0-or-later

/** Measures `batuta check` with a patch, and the survey, on a self-managed cluster with many pods. @module */

import { ok } from "node:assert/strict";
import { listerOfNode } from "../../cli/ctl/adoption/kubernetes_client.ts";
import { surveyCluster } from "../../controllers/safety/survey/survey.ts";
import { paceAt } from "../../lab/machine_core.ts";
import { startStandaloneCluster } from "../../lab/standalone.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { cpuMs, residentKib } from "./figures.ts";
import { secondsSince } from "./fleet_site.ts";
import { CrowdedCluster } from "./pods_cluster.ts";
import type { Figure } from "./rollout_site.ts";

/** It makes the check judge the room of every workload. */
const PATCH = "machine: {kubelet: {extraConfig: {systemReserved: {memory: 1Gi}}}}";

/** A check that takes longer gives no figures, in ms. */
const CHECK_MS = 30_000;

/** The survey is always that of the current sources, so a baseline has none. */
export async function measureCheck(
  program: string,
  pods: number,
  surveys: boolean,
): Promise<Figure[]> {
  await using cleanup = new AsyncDisposableStack();
  const folder = cleanup.adopt(
    await Deno.makeTempDir(),
    (path) => Deno.remove(path, { recursive: true }),
  );
  const cluster = cleanup.use(await startStandaloneCluster({ workers: 3, pace: paceAt(100) }));
  const [world] = cluster.world.clusters().values();
  ok(world);
  const crowded = new CrowdedCluster(world, pods);
  const [talosconfig, patch] = [`${folder}/talosconfig`, `${folder}/patch.yaml`];
  await Deno.writeTextFile(talosconfig, cluster.talosconfig);
  await Deno.writeTextFile(patch, PATCH);

  const beforeMs = await cpuMs(Deno.pid, "children");
  const child = new Deno.Command(program, {
    args: ["check", "--talosconfig", talosconfig, "--patch-worker", patch],
    stdout: "piped",
    signal: AbortSignal.timeout(CHECK_MS),
  }).spawn();
  const ending = child.output();
  let peakKib = 0;
  do peakKib = await residentKib(child.pid, "VmHWM").catch(() => peakKib); while (
    !await Promise.race([ending, systemClock.sleep(50)])
  );
  const { signal, stdout } = await ending;
  const report = new TextDecoder().decode(stdout);
  console.error(report);
  ok(
    signal === null &&
      /every workload keeps a ready pod|a drain evicts every ready pod/.test(report),
    `The check has not judged the pods within ${CHECK_MS} ms`,
  );
  const name = `${pods.toLocaleString("en")} pods`;
  const figures: Figure[] = [
    [`${name}: peak memory of check`, peakKib / 1024, "MiB"],
    [`${name}: CPU for check`, (await cpuMs(Deno.pid, "children") - beforeMs) / 1000, "s"],
  ];
  if (!surveys) return figures;

  const [bytes, startMs] = [crowded.bytes, performance.now()];
  const node = { address: cluster.addresses[0] ?? "", config: cluster.machines[0]?.config ?? "" };
  const { unchecked } = await surveyCluster(listerOfNode(node));
  ok(Object.keys(unchecked).length === 0, JSON.stringify(unchecked));
  return [
    ...figures,
    [`${name}: a survey`, secondsSince(startMs), "s"],
    [`${name}: JSON for a survey`, (crowded.bytes - bytes) / 1e3, "kB"],
  ];
}
