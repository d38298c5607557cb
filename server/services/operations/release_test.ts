// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual, rejects } from "node:assert/strict";
import { startHarness } from "../../../lib/cosi/testing.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import {
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_STATIC_MACHINE,
} from "../../../resources/labels.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import { createWorld } from "../../../controllers/rollout/disruption/testing_world.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { leftBehind, requireDead } from "./release.ts";

Deno.test("leftBehind() reports that a provider wipes or destroys the disks", async () => {
  await using harness = startHarness();
  const told = [];
  for (const [at, label] of ["rack", LABEL_STATIC_MACHINE, LABEL_MACHINE_REQUEST].entries()) {
    const id = `m${at}`;
    await harness.create(Machine, id, {}, { labels: { [label]: "r" } });
    await harness.create(ClusterMachine, id, {}, { labels: { [LABEL_CLUSTER]: "c" } });
    const member = await harness.eventually(ClusterMachine, id);
    const lines = leftBehind(await harness.state(), member, false);
    told.push(/its provider (\w+)/.exec(lines.join())?.[1]);
  }
  deepStrictEqual(told, [undefined, "wipes", "destroys"]);
});

Deno.test("leftBehind() reports that the health checks are skipped", async () => {
  await using harness = startHarness();
  const told = [];
  for (
    const [id, annotations] of [["a", {}], ["b", {
      [SETTINGS.healthChecks.key]: "longhorn",
    }]] as const
  ) {
    await harness.create(Cluster, id, {}, { annotations });
    await harness.create(ClusterMachine, id, {}, { labels: { [LABEL_CLUSTER]: id } });
    const member = await harness.eventually(ClusterMachine, id);
    told.push(leftBehind(await harness.state(), member, false).join().includes("health checks"));
  }
  deepStrictEqual(told, [false, true]);
});

Deno.test("requireDead() needs the word of Kubernetes, and not only a lost tunnel", async () => {
  const world = createWorld();
  const check = () => requireDead("w", world.ports, world.reader, new AbortController().signal);
  const isRefused = () => rejects(check(), { code: "unavailable" });
  world.put(TalosSessionStatus, "w", { connected: false });
  world.expired = "w";
  await isRefused();
  world.put(Machine, "w", { connected: false });
  await check();
  world.hasApi = false;
  await isRefused();
  world.hasApi = true;
  for (world.expired of ["", "abcwx"]) await isRefused();
});
