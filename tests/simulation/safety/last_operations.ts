// SPDX-License-Identifier: AGPL-3.0-or-later

/** The operations that take a whole cluster down. They follow when all others have ended. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import type { Machine } from "../world/machine.ts";
import { put, remove } from "../../../server/changes/testing.ts";
import { EtcdRecovery, EtcdRecoveryStatus } from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { nameOfBackup } from "../../../adapters/backups/archive.ts";
import { MINUTE_MS } from "../world/site.ts";
import type { Advice } from "./advice.ts";
import { waitUntil } from "./commands.ts";
import type { Site } from "./site.ts";
import { CLUSTER } from "../world/world.ts";

const LIMIT_MS = 20 * 60_000;

const RESTORE_ATTEMPTS = 5;

/** A deletion waits this long for a machine that is switched off. */
const SWITCH_ON_MS = 120_000;

/** A copy of a control plane runs for this long, and the operation starts in the middle. */
const COPY_MS = 60_000;

/** Only a lock and a copy hold these operations. */
async function prepare(site: Site): Promise<void> {
  const { world, user } = site;
  await user.suspendSource(true);
  const copied = world.chance.happens(0.3) &&
    world.draw(user.staying(true).filter(({ isDead }) => !isDead));
  if (copied) {
    world.fault("copy", copied.id);
    copied.copiedUntilMs = world.nowMs + COPY_MS;
    await waitUntil(site, COPY_MS / 2);
  }
  if (world.chance.happens(0.3)) site.server?.crashAfter(world.chance.below(60));
}

/** Restores etcd from a backup, while a worker is out of service. */
export async function restoreEtcd(site: Site): Promise<void> {
  const { world, user, client } = site;
  const worker = world.draw(user.staying(false));
  if (worker !== undefined) await user.takeOutOfService(worker, false, true);
  // The server refuses a restore unless each control plane answers, or is named as lost.
  const planes = user.staying(true);
  for (const machine of planes) machine.switchOn();
  const without = planes.filter(({ isDead }) => isDead).map(({ id }) => id);
  const answers = (each: Machine): boolean => each.isReachable && !each.isGoingDown;
  await waitUntil(site, LIMIT_MS, () => planes.every((each) => each.isDead || answers(each)));
  await waitUntil(site, 30_000);
  await prepare(site);
  const { members: old } = world.etcd;
  world.command("restore etcd");
  user.isRestoringEtcd = true;
  const snapshot = nameOfBackup(world.nowMs);
  const isRestored = (): boolean =>
    world.etcd.voters.filter((each) => !old.includes(each)).length ===
      planes.length - without.length;
  // The user repeats a request that a reboot has made the server refuse, or that a crash has lost.
  for (let attempt = 1; attempt <= RESTORE_ATTEMPTS; attempt++) {
    const spec = { request: `restore-${attempt}`, snapshot, noCopy: true, without };
    await client.apply(() => [put(EtcdRecovery, CLUSTER, { spec })]);
    const isRefused = (): boolean => {
      const { answer } = peekResource(world.state, EtcdRecoveryStatus, CLUSTER)?.spec ?? {};
      return answer?.request === spec.request
        ? answer.problems.length > 0
        : peekResource(world.state, EtcdRecovery, CLUSTER) === undefined;
    };
    await waitUntil(site, LIMIT_MS, () => isRestored() || isRefused());
    if (!isRefused()) break;
    await waitUntil(site, MINUTE_MS);
  }
  if (!isRestored()) world.violate("progress", "etcd is not restored");
}

/** Deletes the cluster, which names all its machines. */
export async function deleteCluster(site: Site, advice: Advice): Promise<void> {
  const { world, user, client, ledger } = site;
  await prepare(site);
  await user.run("unprotect", ["cluster", "set", CLUSTER, "--deletion-protection", "off"]);
  const members = world.machines.filter((each) => user.nodeOf(each));
  world.command("delete the cluster");
  user.isDeletingCluster = true;
  await ledger.name(
    members.map(({ id }) => id),
    "removal",
    async () => await client.apply(() => [remove(Cluster, CLUSTER)]) ? "done" : "refused",
  );
  // A shutdown can be the last call of a run. The deletion then asks the user to start the machine.
  for (const machine of members.filter(({ isSwitchedOff }) => isSwitchedOff)) {
    await waitUntil(site, SWITCH_ON_MS);
    world.command("switch on", machine.id);
    machine.switchOn();
  }
  const areWiped = (): boolean =>
    members.every((each) => each.config === undefined || user.released.has(each));
  // A dead machine stalls the deletion until the deadline calls the user, who releases it.
  const endMs = world.nowMs + (members.some(({ isDead }) => isDead) ? 3 : 1) * LIMIT_MS;
  while (!await waitUntil(site, MINUTE_MS, areWiped) && world.problems.length === 0) {
    await advice.follow();
    if (world.nowMs > endMs) {
      world.violate("progress", "a machine of the deleted cluster is not wiped");
    }
  }
}
