// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sequences in which features meet, and which independent draws would hardly ever produce. @module */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { type Commands, waitUntil } from "./commands.ts";
import { startOperation } from "./events.ts";
import { drawCommand, drawRemoval, grow } from "./removals.ts";
import type { Site } from "./site.ts";

/** How long the user waits for one step of a scenario. */
const TIMEOUT_MS = 120_000;

/** Long enough for auto-repair to replace a machine that is off. */
const REPAIR_MS = 360_000;

/** Draws a scenario. */
export function drawScenario(site: Site): Commands {
  return site.world.chance.pick([
    drawRemoval,
    drawRemoval,
    drawRemoval,
    drawRemoval,
    drawRemoval,
    restoreAfterRejoin,
    restoreAfterJoin,
    serviceMachine,
    serviceMachine,
    site.user.profile.hasRepair ? loseTunnel : drawRemoval,
    site.workloads ? stopDrain : drawRemoval,
    troubleEtcd,
    replaceDuringReboot,
  ])(site);
}

/** A healthy machine is out of the server's reach for as long as auto-repair waits, or longer. */
async function* loseTunnel(site: Site): Commands {
  const { world, user } = site;
  const machine = world.draw(user.staying(world.chance.happens(0.5)));
  if (machine === undefined) return;
  const ms = REPAIR_MS / 2 + world.chance.below(REPAIR_MS / 2);
  world.fault("long tunnel cut", machine.id);
  machine.tunnelCutUntilMs = world.nowMs + ms;
  await waitUntil(site, ms + TIMEOUT_MS / 4);
  yield;
}

/** A machine is replaced in its ordered reboot. That is no failure, so its successor joins first. */
async function* replaceDuringReboot(site: Site): Commands {
  const { world, user, membership } = site;
  const machine = world.draw(user.staying(world.chance.happens(0.7)));
  if (machine === undefined) return;
  const voters = world.etcd.voters.length;
  await user.request(machine, Purpose.REBOOT, false);
  if (!await waitUntil(site, TIMEOUT_MS, () => !machine.isReachable)) return;
  if (await membership.replace(machine) !== "done") return;
  await waitUntil(site, REPAIR_MS, () => !machine.isMember);
  if (!world.hasHadFault && world.etcd.voters.length < voters) {
    world.violate("replacement", `${machine.id} has left etcd before its successor has a vote`);
  }
  yield;
}

/** A replica cannot start while the user takes its machine out of service. */
async function* stopDrain(site: Site): Commands {
  const { world, user, workloads } = site;
  const machine = world.draw(workloads?.podsOf("orphan") ?? [])?.machine;
  if (workloads === undefined || machine === undefined) return;
  world.fault("missing ConfigMap");
  workloads.hasConfigMap = false;
  await user.takeOutOfService(machine, world.chance.happens(0.5), true);
  await waitUntil(site, REPAIR_MS);
  yield;
}

/** etcd loses a member and fills up, while a patch is on one control plane and another one follows. */
async function* troubleEtcd(site: Site): Commands {
  const { world, user: { holds, patches } } = site;
  const planes = site.user.staying(true);
  await patches.change("sysctl");
  await waitUntil(site, REPAIR_MS, () => planes.some((each) => patches.areAppliedTo(each)));
  await holds.set("pause");
  await waitUntil(site, TIMEOUT_MS);
  const lost = planes.findLast((each) => !patches.areAppliedTo(each));
  world.fault("partition, and a full etcd", lost?.id);
  if (lost !== undefined) lost.isolatedUntilMs = world.nowMs + 2 * REPAIR_MS;
  if (world.hasApi) world.databases.fill(world.etcd.members, world.nowMs);
  await waitUntil(site, TIMEOUT_MS);
  await patches.change("kubelet");
  await holds.lift("pause");
  await waitUntil(site, REPAIR_MS);
  yield;
}

/** Restores a backup from the removal of a machine that has joined again since, in any role. */
async function* restoreAfterRejoin(site: Site): Commands {
  const { world, user, membership, backups } = site;
  const machine = world.draw(user.staying(world.chance.happens(0.5)));
  if (machine === undefined || await membership.remove(machine) !== "done") return;
  const taken = [backups.take()];
  const hasLeft = await waitUntil(site, TIMEOUT_MS, () => {
    if (machine.config !== undefined) taken.push(backups.take());
    return user.nodeOf(machine) === undefined;
  });
  yield;
  if (hasLeft) {
    const isControlPlane = world.chance.happens(0.3);
    await (user.profile.hasClass
      ? grow(site, isControlPlane)
      : membership.add(machine, isControlPlane));
    await waitUntil(site, TIMEOUT_MS, () => machine.isServing);
  }
  await backups.restore(world.draw(taken));
}

/** Restores a backup that lacks a member. */
async function* restoreAfterJoin(site: Site): Commands {
  const { world, user, membership, backups } = site;
  const backup = backups.take();
  const isControlPlane = world.chance.happens(0.5);
  const before = user.staying(isControlPlane);
  const replaced = world.chance.happens(0.5) ? world.draw(before) : undefined;
  await (replaced ? membership.replace(replaced) : grow(site, isControlPlane));
  await waitUntil(
    site,
    TIMEOUT_MS,
    () => user.staying(isControlPlane).some((each) => each.isServing && !before.includes(each)),
  );
  if (replaced && world.chance.happens(0.5)) {
    await waitUntil(site, TIMEOUT_MS, () => replaced.config === undefined);
  }
  yield;
  await backups.restore(backup);
}

/** Takes a machine out of service. Meanwhile the user changes the cluster, or removes and keeps the machine. */
async function* serviceMachine(site: Site): Commands {
  const { world, user, membership } = site;
  const { chance } = world;
  const isControlPlane = chance.happens(0.25);
  const machine = world.draw(user.staying(isControlPlane));
  if (machine !== undefined && chance.happens(0.25)) {
    await user.patches.change("kubelet");
    await waitUntil(site, TIMEOUT_MS, () => user.patches.areAppliedTo(machine));
  }
  const powerOff = chance.happens(0.75);
  if (!machine || !await user.takeOutOfService(machine, powerOff, chance.happens(0.6))) return;
  if (powerOff) await waitUntil(site, TIMEOUT_MS, () => machine.stage === "off");
  yield;
  if (chance.happens(0.6)) {
    await drawCommand(site, machine, isControlPlane)(false);
    yield;
    await membership.keep(machine);
  } else await startOperation(site);
  if (user.profile.hasRepair && machine.isSwitchedOff) await waitUntil(site, REPAIR_MS);
  yield;
  if (chance.happens(0.5)) await user.withdraw(machine);
}
