// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `kubernetes`: upgrades keep the version skew and all control planes but one.
 *
 * The user changes the desired version at any moment, images are missing or crash, machines are
 * locked, go offline, join and leave, and the server crashes. With an even seed, workers are
 * upgraded in parallel.
 *
 * @module
 */

import { ClusterProbeStatus } from "../../../resources/config/config_verification.ts";
import { minorOf } from "../../../controllers/kubernetes/upgrade/order.ts";
import type { Program } from "../../../lab/kubernetes/flags.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { versionOfImage } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import type { Machine } from "../world/machine.ts";
import { BAD_RELEASES, FIRST_VERSION } from "../world/versions.ts";
import { CLUSTER, type World } from "../world/world.ts";
import type { SimulationResult } from "../simulation.ts";
import { isDown, limitUnavailable } from "./availability.ts";
import { plugIn, startCluster } from "../world/cluster.ts";
import { MINUTE_MS, type RolloutSite } from "../world/site.ts";

const FIRST = "1.30.0";
const RELEASES = [".0", ".0", ".1", ".1", ...Object.values(BAD_RELEASES)] as const;
const REST_MS = 120 * MINUTE_MS;

/** Runs one seed. */
export async function simulateKubernetesUpgrade(
  seed: number,
  steps = 400,
): Promise<SimulationResult> {
  await using site = await startUpgrades(seed, seed % 4 < 2 ? 3 : 1);
  const locked = new Set<Machine>();
  for (let step = 0; step < steps && site.world.problems.length === 0; step++) {
    await disturb(site, locked);
    await site.step();
  }
  site.world.note("the faults stop");
  site.world.areWatchesBroken = false;
  for (const machine of site.world.machines) machine.tunnelCutUntilMs = 0;
  for (const machine of locked) await site.user.setLock(machine, false);
  await rest(site);
  return site.resultOf(seed);
}

/** A control plane joins while an upgrade is reverted to another patch release of the old version. */
export async function simulateJoinDuringRevert(seed = 3): Promise<SimulationResult> {
  await using site = await startUpgrades(seed, 1);
  const { world, user } = site;
  await user.setVersion("kubernetesVersion", "1.31.0");
  await site.until(
    "a worker is upgraded",
    () => site.workers.some((each) => site.calls.to(each, "configure").length > 0),
  );
  await user.requestVersion("kubernetesVersion", "1.30.1");
  for (const delayMs of [site.stepMs, MINUTE_MS]) {
    await site.pass(delayMs);
    await user.add(plugIn(world, FIRST_VERSION), true);
  }
  await rest(site);
  return site.resultOf(seed);
}

async function startUpgrades(seed: number, controlPlanes: number): Promise<RolloutSite> {
  const site = await startCluster({
    seed,
    controlPlanes,
    workers: seed % 2 === 0 ? 4 : 2,
    talos: FIRST_VERSION,
    kubernetes: FIRST,
  });
  site.lateShare = 0.2;
  await site.user.setStrategy("none");
  await site.user.edit(ClusterMaintenance, CLUSTER, { controlPlaneWatch: "1s" });
  limitUnavailable(site, Infinity);
  site.onStep.push(() => checkSkew(site.world));
  return site;
}

function listMembers({ machines, state }: World): Machine[] {
  return machines.filter(({ id }) =>
    peekResource(state, MachineSetNode, id)?.metadata.phase === "running"
  );
}

async function disturb({ world, user, server }: RolloutSite, locked: Set<Machine>): Promise<void> {
  const { chance } = world;
  const { version, activity } = world.get(KubernetesRollout).spec;
  if (chance.happens(activity ? 0.015 : 0.2)) {
    const other = `1.${minorOf(version) + chance.pick([0, 1, 1, 1])}${chance.pick(RELEASES)}`;
    await user.requestVersion("kubernetesVersion", chance.happens(0.4) ? version : other);
  }
  if (chance.happens(world.areWatchesBroken ? 0.5 : 0.02)) {
    world.areWatchesBroken = !world.areWatchesBroken;
  }
  if (chance.happens(0.01)) server?.crashAfter(chance.below(10));
  if (chance.happens(0.005)) await user.add(plugIn(world, FIRST_VERSION), chance.happens(0.4));
  for (const machine of listMembers(world)) {
    if (chance.happens(0.003)) {
      world.fault("offline", machine.id);
      machine.tunnelCutUntilMs = world.nowMs + chance.below(4 * MINUTE_MS);
    }
    if (machine.config?.isControlPlane !== false) continue;
    if (chance.happens(0.005)) {
      if (!locked.delete(machine)) locked.add(machine);
      await user.setLock(machine, locked.has(machine));
    }
    if (chance.happens(0.001) && !locked.has(machine)) {
      await user.delete(MachineSetNode, machine.id);
    }
  }
}

function listRunning(world: World): { id: string; name: Program; version: string }[] {
  return listMembers(world).flatMap(({ id, components }) =>
    components?.runningImages.map(([name, image]) => ({
      id,
      name,
      version: versionOfImage(image) ?? "",
    })) ?? []
  );
}

function checkSkew(world: World): void {
  const running = listRunning(world);
  for (const { id, name, version } of running) {
    if (version.endsWith(BAD_RELEASES.missing)) {
      world.violate("images", `${id} got ${version}, which has no images`);
    }
    for (const api of running.filter((each) => each.name === "kube-apiserver")) {
      const lag = minorOf(api.version) - minorOf(version);
      const [least, most] = [name === api.name ? -1 : 0, name === "kubelet" ? 3 : 1];
      if (lag >= least && lag <= most) continue;
      world.violate("skew", `${name} ${version} on ${id} beside the API server ${api.version}`);
    }
  }
}

/** The user reverts an upgrade that has failed, or whose probes had no ready peer. All must then run one version. */
async function rest(site: RolloutSite): Promise<void> {
  const { world } = site;
  const endMs = world.nowMs + REST_MS;
  while (world.problems.length === 0) {
    await site.step();
    const { version, activity, error, reason } = world.get(KubernetesRollout).spec;
    const wanted = world.get(Cluster).spec.kubernetesVersion;
    const probes = peekResource(world.state, ClusterProbeStatus, CLUSTER)?.spec;
    const isUntested = probes?.upgrades.some(({ untested }) => untested?.peer);
    if ((error !== "" || isUntested) && wanted !== version) {
      await site.user.requestVersion("kubernetesVersion", version);
    }
    const isUpgraded = listRunning(world).every((each) => each.version === wanted);
    if (activity === "" && isUpgraded && !listMembers(world).some(isDown)) return;
    if (world.nowMs > endMs) world.violate("progress", `no end: ${activity}: ${error || reason}`);
  }
}
