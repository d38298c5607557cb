// SPDX-License-Identifier: AGPL-3.0-or-later

/** Bad patches in a cluster without other faults, where the automatic rollback must act. @module */

import { waitUntil } from "./commands.ts";
import type { Site } from "./site.ts";

/** The server has this long for each step. */
const STEP_LIMIT_MS = 10 * 60_000;

async function expect(
  site: Site,
  invariant: string,
  failure: string,
  isReached: () => boolean,
): Promise<void> {
  const isLate = !await waitUntil(site, STEP_LIMIT_MS, isReached);
  if (isLate && site.world.problems.length === 0) site.world.violate(invariant, failure);
}

/** A patch fails in its health gate. While it is held, the workers still get new addresses. */
export async function failAtOnce(site: Site): Promise<void> {
  const { world, user: { patches } } = site;
  const hasPatch = (): boolean => world.machines.some((each) => patches.areAppliedTo(each));
  await patches.breakComponent("kubelet", false);
  await expect(site, "progress", "no machine gets the patch", hasPatch);
  await expect(site, "rollback", "a machine keeps the patch that has broken it", () => !hasPatch());
  await changeAddresses(site);
}

/** A patch breaks the workers after its rollout. New addresses in between do not end its watch. */
export async function failLater(site: Site): Promise<void> {
  const { world, user } = site;
  const workers = user.staying(false);
  await user.patches.breakKubeletsLater();
  await expect(
    site,
    "progress",
    "a worker lacks the patch",
    () => workers.every((each) => user.patches.areAppliedTo(each)),
  );
  await waitUntil(site, 60_000);
  await changeAddresses(site);
  world.fault("full logs");
  for (const worker of workers) worker.fillLogs();
  await expect(
    site,
    "rollback",
    "all workers keep the patch that has broken them",
    () => workers.some((each) => !user.patches.areAppliedTo(each)),
  );
}

async function changeAddresses(site: Site): Promise<void> {
  const { world, user, membership } = site;
  if (!world.profile.hasAddressList) return;
  await membership.scale(true, user.sizeOf(true) + 1);
  await site.step();
  await expect(
    site,
    "address list",
    "a worker lacks the address of a new control plane",
    () =>
      user.staying(false).every(({ config }) =>
        config?.hostEntries.length === user.staying(true).length
      ),
  );
}
