// SPDX-License-Identifier: AGPL-3.0-or-later

/** A run in which good operations overlap and nothing fails, so that any call for a person is false. @module */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { STEP_MS } from "../world/world.ts";
import { waitUntil } from "./commands.ts";
import { rotateCa } from "./events.ts";
import type { Site } from "./site.ts";
import { GOOD_KUBERNETES } from "./versions.ts";

const OPERATIONS = 3;

/** Starts some operations within this many steps. */
export async function operateWithoutFaults(site: Site, steps: number): Promise<void> {
  const { world, world: { chance }, user } = site;
  await waitUntil(site, 12 * STEP_MS);
  site.isFaultless = true;
  for (let count = 0; count < OPERATIONS && world.problems.length === 0; count++) {
    const machine = world.draw(user.staying(chance.happens(0.5)));
    await chance.pick([
      () => user.patches.change(chance.pick(["udev", "sysctl", "label", "kubelet"])),
      () => user.patches.change("udev"),
      () => user.upgrade("talos", chance.pick(user.profile.talos.good)),
      () => user.upgrade("kubernetes", chance.pick(GOOD_KUBERNETES)),
      () => machine && user.request(machine, Purpose.REBOOT, false),
      () => rotateCa(site),
    ])();
    await waitUntil(site, chance.below(steps / OPERATIONS) * STEP_MS);
  }
}
