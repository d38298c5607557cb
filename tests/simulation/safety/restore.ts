// SPDX-License-Identifier: AGPL-3.0-or-later

/** Backs up and restores the server's state, and follows what the restored server reports. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { ANNOTATION_REPLACE } from "../../../resources/labels.ts";
import { idsIn, type Machine } from "./machine.ts";
import type { Site } from "./site.ts";
import { CLUSTER } from "./world.ts";

/** How many steps the user waits for the restored server to read its machines. */
const CHECK_STEPS = 20;

/** Takes a backup, and returns its time. */
export function backUp({ world }: Site): number {
  const { state } = world;
  world.command("back up the server");
  world.backup = state.kinds().flatMap((kind) => state.snapshot(kind));
  return world.nowMs;
}

async function keepIfWanted({ user, ledger, membership }: Site, machine: Machine): Promise<void> {
  if (!ledger.findObjection(machine.id)) return;
  while (await membership.keep(machine) === "interrupted");
  // A user who cannot cancel, and resumes despite the warning, has named the machine again.
  if (!user.isStaying(machine)) {
    await ledger.name([machine.id], "scale-down", () => Promise.resolve("done"));
  }
}

/** Restores the backup, if there is one. A cancellation since then still counts. */
export async function restore(site: Site, backupMs: number): Promise<void> {
  const { world, user, ledger } = site;
  if (world.backup === undefined || !await site.restoreBackup()) return;
  for (const machine of world.machines) {
    const { phase, annotations = {} } = user.nodeOf(machine) ?? {};
    // The user expects a restore to lose the requests since its backup.
    if (phase === "running" && !(ANNOTATION_REPLACE in annotations)) ledger.excuse(machine.id);
    if (phase === undefined) ledger.disks.planned.delete(machine.id);
  }
  const check = () => peekResource(world.state, RestoreCheck, CLUSTER)?.spec;
  const restoredMs = world.nowMs;
  const handled = new Set<string>();
  for (let step = 0; step < CHECK_STEPS && check()?.pending.length; step++) {
    await site.step();
    for (const text of new Set(check()?.differences).difference(handled)) {
      handled.add(text);
      world.note(text);
      // A simulated machine installs the version of its media, which may be newer than the cluster's.
      user.version = /Talos version is now ([\d.]+)/.exec(text)?.[1] ?? user.version;
      const machine = world.machines.find(({ id }) => id === idsIn(text)[0]);
      if (machine !== undefined && text.includes("--cancel")) await keepIfWanted(site, machine);
    }
  }
  // This warning names no machine, and refers to `explain`, which shows those that are leaving.
  if ([...handled].some((text) => text.includes("was scaling down"))) {
    const leaving = world.machines.filter((each) => user.nodeOf(each)?.phase === "tearingDown");
    for (const machine of leaving) await keepIfWanted(site, machine);
  }
  // The restored server takes a cordon from after its backup for the user's own.
  for (const node of world.nodes.values()) {
    if (!node.isCordoned || node.cordonedMs < backupMs || node.cordonedMs > restoredMs) continue;
    // The server respects this uncordon, so the user no longer wants a drain either.
    if (user.requestOf(node.machine) === Purpose.DRAIN) await user.withdraw(node.machine);
    world.command("uncordon with kubectl", node.machine.id);
    node.isCordoned = false;
  }
  if (check() !== undefined && !user.holds.has("pause")) await user.resume();
}
