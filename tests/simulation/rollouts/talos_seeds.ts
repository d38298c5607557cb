// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The simulation `upgrade`: Talos upgrades in the cluster of `life.ts`.
 *
 * Some versions fail to install, boot or become healthy, and the server also crashes between a call
 * and its response. A healthy machine is drained before its upgrade, a version that was rolled back
 * is not tried again, and an unfinished upgrade names a reason. In the end every machine must run a
 * good version and be uncordoned.
 *
 * @module
 */

import { TalosUpgradeStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { TalosUpgradeStatus } from "../../../resources/talos/talos_version.ts";
import type { Machine } from "../world/machine.ts";
import {
  FIRST_VERSION,
  OLDER_RELEASES,
  REFUSED,
  releasesOfSeed,
  type TalosReleases,
  UNHEALTHY,
} from "../world/versions.ts";
import { STEP_MS, type World } from "../world/world.ts";
import type { SimulationResult } from "../simulation.ts";
import { requireDrains } from "./availability.ts";
import { itemAt, STOPPED_MS } from "./cell.ts";
import { type Life, startLife } from "./life.ts";

/** Runs one seed. */
export async function simulateUpgrade(seed: number, steps = 300): Promise<SimulationResult> {
  const releases = releasesOfSeed(seed);
  const { good, crashing, unhealthy, refused } = releases;
  await using life = await startUpgrades(seed, releases);
  const { site, site: { world, calls, world: { chance } } } = life;
  let [crashRate, crashingRequests] = [0.08, 0];
  life.changeRate = chance.pick([0, 0.006]);
  calls.listeners.push(() => {
    if (chance.happens(crashRate)) site.server?.crashAfter(0);
  });
  site.onStep.push(() => {
    for (const node of world.nodes.values()) node.isProtected = chance.happens(0.2);
  });
  for (let step = 0; step < steps; step++) {
    if (step === 10 || chance.happens(0.008)) {
      const version = chance.pick([...good, ...good, crashing, unhealthy, refused]);
      if (version === crashing) crashingRequests++;
      await site.user.requestVersion("talosVersion", version);
    }
    await life.step();
    const { spec } = world.get(TalosUpgradeStatus);
    if (spec.phase !== Phase.Done && spec.step === "") {
      world.violate("status", "no reason is named");
    }
  }
  crashRate = 0;
  await restAt(life, chance.pick(good));
  for (const machine of world.machines) {
    const attempts = calls.to(machine, "reboot").filter(({ version }) => version === crashing);
    if (attempts.length > crashingRequests) world.violate("retry", `${machine.id} was tried again`);
  }
  return site.resultOf(seed);
}

/** A version breaks a control plane, another fails to install, the first is requested again, and the server restarts. */
export async function simulateRepeatedUpgrade(seed: number): Promise<SimulationResult> {
  await using life = await startUpgrades(seed);
  const { site, site: { world, user } } = life;
  const countBroken = (): number =>
    world.machines.filter(({ version }) => version === UNHEALTHY).length;
  await user.setVersion("talosVersion", UNHEALTHY);
  await site.until("a machine is upgraded", () => countBroken() > 0);
  await user.requestVersion("talosVersion", REFUSED);
  await site.until("an installation fails", () => hasFailed(world));
  await user.setVersion("talosVersion", UNHEALTHY);
  await site.pass(5_000);
  await site.stopServer();
  await site.keeps("the version does not spread", () => countBroken() === 1, STOPPED_MS);
  site.expect("the upgrade is reported as failed", hasFailed(world));
  await restAt(life, FIRST_VERSION);
  return site.resultOf(seed);
}

/** Each machine is asked to reboot, the first just before the upgrade, and the others ever later in their drain. */
export async function simulateRebootsInUpgrade(seed = 6): Promise<SimulationResult> {
  await using life = await startUpgrades(seed);
  const { site, site: { world, user, calls } } = life;
  const first = itemAt(site.controlPlanes, 1);
  const others = new Set(world.machines.filter((each) => each !== first));
  site.onStep.push(() => site.expect("the upgrade does not fail", !hasFailed(world)));
  await user.reboot(first);
  await site.until("the reboot is sent", () => first.isGoingDown);
  await user.setVersion("talosVersion", OLDER_RELEASES.good[1]);
  const listCordoned = (): Machine[] =>
    [...others].filter((each) => calls.to(each, "cordon").length > 0);
  for (let delayMs = 0; others.size > 0; delayMs += 2 * STEP_MS) {
    await site.until("the next machine is cordoned", () => listCordoned().length > 0);
    const next = itemAt(listCordoned(), 0);
    others.delete(next);
    await site.pass(delayMs);
    await user.reboot(next);
  }
  await restAt(life, OLDER_RELEASES.good[1]);
  return site.resultOf(seed);
}

async function startUpgrades(
  seed: number,
  releases: TalosReleases = OLDER_RELEASES,
): Promise<Life> {
  const life = await startLife(seed, {}, releases);
  requireDrains(life.site, "install");
  return life;
}

function hasFailed(world: World): boolean {
  return world.get(TalosUpgradeStatus).spec.phase === Phase.Failed;
}

async function restAt(life: Life, wanted: string): Promise<void> {
  const { world, user } = life.site;
  await life.site.stopServer();
  await user.requestVersion("talosVersion", wanted);
  await life.rest(() => {
    const { phase, lastUpgradeVersion, error, step } = world.get(TalosUpgradeStatus).spec;
    if (phase !== Phase.Done || lastUpgradeVersion !== wanted) {
      return [`the upgrade has not ended: ${error || step}`];
    }
    return world.machines.flatMap(({ id, version, installed }) => {
      if (version !== wanted || installed !== wanted) {
        return `${id} runs ${version} and boots ${installed}`;
      }
      return world.nodes.get(id)?.isCordoned ? `${id} is cordoned` : [];
    });
  });
}
