// SPDX-License-Identifier: AGPL-3.0-or-later

/** A cluster whose first control plane has never served the API. @module */

import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { addMember, createResources, LAYOUT, plugIn } from "../world/cluster.ts";
import { MINUTE_MS, RolloutSite } from "../world/site.ts";
import { CLUSTER } from "../world/world.ts";

Deno.test("the only control plane gets its fix, and its replacement keeps the API up", async () => {
  await using site = new RolloutSite(1);
  const { world, user } = site;
  const old = plugIn(world);
  await user.patch(
    "bad",
    "cluster: {apiServer: {extraArgs: {log-flush-frequency: no-such-value}}}",
  );
  await createResources(site, { ...LAYOUT, controlPlanes: 1, workers: 0 });
  await site.until("it boots", () => old.stage === "booting");
  addMember(world, old);
  await user.put(ClusterBootstrapStatus, CLUSTER, { spec: { bootstrapped: true } });
  await site.keeps("the API is down", () => !world.hasApi, 2 * MINUTE_MS);
  await user.delete(ConfigPatch, "bad");
  await site.until("the API is up", () => world.hasApi && old.isReady, 5 * MINUTE_MS);
  await site.pass(2 * MINUTE_MS);

  // Talos reports ready long before the API server of a slow machine serves.
  const successor = plugIn(world);
  const startsMs = world.nowMs + 4 * MINUTE_MS;
  site.onStep.push(() => {
    if (successor.components) successor.components.startsPods = world.nowMs >= startsMs;
    site.expect("the API stays up", world.hasApi);
  });
  await user.add(successor, true);
  await site.until("it is ready", () => successor.isReady && successor.member?.isLearner === false);
  site.expect("it serves no API yet", successor.components?.servesApi === false);
  await user.delete(MachineSetNode, old.id);
  await site.until("the old machine is wiped", () => old.config === undefined, 15 * MINUTE_MS);
});
