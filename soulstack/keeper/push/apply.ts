// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Starts a push: a run that applies one destiny (a reusable task list) to a list of hosts. A push
 * has no service instance, so it stores no state.
 *
 * @module
 */

import type { JsonObject } from "@bufbuild/protobuf";
import { outlineOf } from "../../destiny/plan/outline.ts";
import { hasTrackedTasks } from "../../destiny/plan/tracked_tasks.ts";
import type { Fleet } from "../fleet.ts";
import { chooseMembers } from "../hosts/members.ts";
import { problem } from "../problem.ts";
import { narrowRun } from "../runs/selection.ts";
import { startRun } from "../runs/start.ts";
import { type Actor, writeAudit } from "../store/audit.ts";
import { lockPushJournal } from "../store/journal.ts";
import type { Selection } from "../store/runs.ts";

export interface Push extends Selection {
  readonly inventory: readonly string[];
  /** `name@ref`. */
  readonly destiny: string;
  readonly input?: object | undefined;
  readonly ssh_provider?: string | undefined;
  readonly close_entries?: readonly string[] | undefined;
  readonly dry_run?: boolean | undefined;
}

/** Starts a push and returns its run ID. Each host is reached by its own transport. */
export async function pushDestiny(
  fleet: Fleet,
  actor: Actor,
  { inventory, destiny, input = {}, ssh_provider, dry_run = false, close_entries, ...selection }:
    Push,
): Promise<string> {
  const [, name, ref] = /^([a-z][a-z0-9-]*)@(.+)$/.exec(destiny.trim()) ?? [];
  if (name === undefined || ref === undefined) {
    throw problem(
      "validation-failed",
      `A destiny must be written as "name@ref": got "${destiny}"`,
    );
  }
  const hosts = await chooseMembers(fleet.sql, { hosts: inventory.map((sid) => ({ sid })) });
  for (const { ssh_target } of hosts) {
    if (ssh_target && ssh_provider) ssh_target.ssh_provider = ssh_provider;
    if (ssh_target) fleet.ssh.getIdentity(ssh_target);
  }
  const order = await narrowRun(fleet, {
    pin: await fleet.catalogue.pinDestiny(name, ref),
    hosts,
    input: input as JsonObject,
    isDry: dry_run,
    closes: close_entries,
    nowMs: Date.now(),
  }, selection);
  const { tasks } = await fleet.catalogue.destiny(order.pin);
  const usesJournal = !dry_run && hasTrackedTasks(outlineOf(tasks).leaves);
  const sids = new Set(hosts.map(({ sid }) => sid)).difference(new Set(order.omitted));
  return await startRun(
    fleet,
    actor,
    "push",
    order,
    async (sql, run) => {
      if (usesJournal) await lockPushJournal(sql, name, [...sids]);
      await writeAudit(sql, actor, "push.applied", {
        destiny,
        dry_run,
        close_entries,
        inventory: hosts.map(({ sid }) => sid),
      }, run);
    },
  );
}
