// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Draws a removal with what users do before and after one. Independent draws would hardly ever
 * pause, remove a machine, and cancel for the same machine.
 *
 * @module
 */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { Outcome } from "../server/client.ts";
import { SET_SIZE } from "../world/profile.ts";
import { isExpendable } from "./events.ts";
import { pushSize } from "./git.ts";
import type { Machine } from "../world/machine.ts";
import type { Commands } from "./commands.ts";
import type { Site } from "./site.ts";

type Removal = (isRepeated: boolean) => Promise<Outcome>;

/** Removes or replaces a machine in one of all ways, and follows that up. */
export async function* drawRemoval(site: Site): Commands {
  const { world, user, ledger, membership } = site;
  const { chance } = world;
  const isControlPlane = chance.happens(0.3);
  let machine = world.draw(user.staying(isControlPlane));
  if (machine === undefined) return;
  await prepare(site, machine, isControlPlane);
  if (chance.happens(0.3)) yield;
  for (let round = 0; machine !== undefined && round < 3; round++) {
    if (!user.nodeOf(machine)) return;
    yield* repeat(site, machine, isControlPlane, drawCommand(site, machine, isControlPlane));
    yield;
    const members = user.membersOf(isControlPlane);
    const named: Machine = world.draw(members.filter(({ id }) => ledger.causeOf(id))) ?? machine;
    const backup = chance.happens(0.2) ? site.backups.take() : undefined;
    await chance.pick([
      () => {},
      () => {},
      () => membership.keep(named),
      () => membership.keep(named),
      () =>
        user.profile.hasClass
          ? grow(site, isControlPlane)
          : user.nodeOf(named) && membership.add(named, isControlPlane),
      () => grow(site, isControlPlane),
      () => isControlPlane || user.holds.set(named),
      () => isExpendable(named, site) && membership.release(named, chance.happens(0.5)),
    ])();
    if (backup !== undefined) {
      if (chance.happens(0.3)) yield;
      await site.backups.restore(backup);
    }
    if (chance.happens(0.5)) return;
    yield;
    // The newest machine is often a successor or a spare.
    const now = user.membersOf(isControlPlane);
    machine = chance.pick([named, now.at(-1), world.draw(now)]);
  }
}

/** Most removals wait for something. */
async function prepare(
  { world, user, membership }: Site,
  machine: Machine,
  isControlPlane: boolean,
): Promise<void> {
  const { chance } = world;
  if (chance.happens(0.1)) await membership.release(machine, chance.happens(0.7));
  await chance.pick([
    () => {},
    () => user.holds.set("pause"),
    () => user.holds.set("pause"),
    () => user.request(world.draw(user.staying(isControlPlane)) ?? machine, Purpose.DRAIN, true),
    () => {
      world.fault("failing Job and tight PodDisruptionBudgets");
      world.isJobFailing = true;
      for (const node of world.nodes.values()) node.isProtected = true;
    },
  ])();
}

/** Draws one of the commands that remove or replace a machine. */
export function drawCommand(site: Site, machine: Machine, isControlPlane: boolean): Removal {
  const { world, user, membership } = site;
  const replace = () => membership.replace(machine);
  const count = Math.min(user.staying(isControlPlane).length, user.sizeOf(isControlPlane));
  if (count < SET_SIZE - Number(!isControlPlane)) return replace;
  const size = count - (count > 2 && !isControlPlane && world.chance.happens(0.25) ? 2 : 1);
  const dataDisks = machine.disks.all.filter(({ content }) => content === "Ceph").slice(0, 1);
  return world.chance.pick<[Removal, ...Removal[]]>([
    replace,
    replace,
    () => membership.wipe(machine, dataDisks),
    () => membership.wipe(machine),
    () => membership.deleteNode(machine),
    () => membership.remove(machine),
    () => membership.remove(machine),
    (isRepeated) => membership.scale(isControlPlane, size, isRepeated),
    ...user.profile.hasClass
      ? [(isRepeated: boolean) => membership.writeSize(isControlPlane, size, isRepeated)]
      : [],
    ...user.profile.hasGit
      ? [1, 2, 3, 4, 5].map(() => (isRepeated: boolean) =>
        pushSize(site, isControlPlane, size, isRepeated)
      )
      : [],
    ...user.profile.hasAutoscaler && !isControlPlane
      ? [1, 2, 3].map(() => () => membership.autoscale(machine))
      : [],
  ]);
}

/** A pipeline runs a command again if it was interrupted, or has timed out while it waited. */
async function* repeat(
  { world, user }: Site,
  machine: Machine,
  isControlPlane: boolean,
  command: Removal,
): Commands {
  let outcome = await command(false);
  if (outcome === "interrupted" && user.nodeOf(machine) && world.chance.happens(0.7)) {
    outcome = await command(false);
  }
  while (outcome === "done" && world.chance.happens(0.3)) {
    const [size, commands, created] = [
      user.sizeOf(isControlPlane),
      world.commands,
      user.nodeOf(machine)?.created?.seconds,
    ];
    yield;
    // After another command, or for a machine that has joined again, it would be a new request.
    if (
      world.commands !== commands || !created || user.nodeOf(machine)?.created?.seconds !== created
    ) return;
    world.record("user: repeat the command");
    await command(true);
    if (user.profile.hasClass && user.sizeOf(isControlPlane) !== size) {
      world.violate(
        "repetition",
        `a repeated command has changed the size from ${size} to ${user.sizeOf(isControlPlane)}`,
      );
    }
  }
}

/** Adds a machine to a set in one of all ways. */
export function grow(site: Site, isControlPlane: boolean): Promise<Outcome> {
  const { world, user, membership } = site;
  const size = user.sizeOf(isControlPlane) + 1;
  if (user.profile.hasAutoscaler && !isControlPlane && world.chance.happens(0.5)) {
    return membership.autoscale();
  }
  if (user.profile.hasGit && world.chance.happens(0.5)) return pushSize(site, isControlPlane, size);
  return user.profile.hasClass && world.chance.happens(0.3)
    ? membership.writeSize(isControlPlane, size)
    : membership.scale(isControlPlane, size);
}
