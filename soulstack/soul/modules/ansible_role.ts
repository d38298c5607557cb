// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.ansible.role`: ansible-core runs a play with the role on this host. @module */

import { existsSync } from "node:fs";
import { resolve } from "node:path";
import type { RoleJournal } from "../../destiny/modules/ansible_owed.ts";
import { unpack } from "../../destiny/modules/ansible_archive.ts";
import {
  listPackages,
  NOT_BEGUN,
  type RoleBundle,
  type RolePlay,
} from "../../destiny/modules/ansible_role.ts";
import { obtainPackage } from "../roles/packages.ts";
import { OwedWorkTracker } from "../roles/owed_work.ts";
import { openRecordFiles } from "../roles/record_files.ts";
import { type RoleFiles, runRoleProcess } from "../roles/process.ts";
import { Refusals } from "../roles/refusals.ts";
import { RoleReport } from "../roles/report.ts";
import { failure } from "../host/failure.ts";
import { checkFailureIsReal, type Host, pluginFolderOf } from "../host/host.ts";
import type { Params, Plan } from "../host/plan.ts";
import { findProgram } from "../host/programs.ts";

function makePrivateFolder(name: string, host: Host): string {
  const folder = resolve(pluginFolderOf(host), name);
  Deno.mkdirSync(folder, { recursive: true, mode: 0o700 });
  const { uid, mode } = Deno.statSync(folder);
  if (uid === Deno.uid() && ((mode ?? 0) & 0o022) === 0) return folder;
  throw failure(
    "plugin_mode",
    `Another user can write to "${folder}", whose files decide what a role runs: remove that folder`,
  );
}

/** These are the agent's own files, so a dry run gets them too. */
async function obtainFiles(
  bundle: RoleBundle,
  files: RolePlay["files"],
  python: string,
  host: Host,
): Promise<RoleFiles> {
  const cache = makePrivateFolder("ansible", host);
  const folders: string[] = [];
  for (const name of listPackages(bundle)) {
    folders.push(await obtainPackage(cache, name, python, host));
  }
  const [core = "", ...collections] = folders;
  const project = [bundle.archive, ...files].flatMap((each) => unpack(Uint8Array.fromBase64(each)));
  return { cache, core, collections, project };
}

function trackerOf(role: string, journal: RoleJournal, host: Host): OwedWorkTracker {
  const earlierFile = resolve(pluginFolderOf(host), "ansible-handlers", `${role}.json`);
  if (existsSync(earlierFile) && !journal.own.some(({ isOnHost }) => isOnHost)) {
    host.warnings.add(
      `An earlier release has left handlers in ${earlierFile}: unless the journal has an entry for them, run them by hand and remove the file`,
    );
  }
  const records = openRecordFiles(makePrivateFolder("ansible-runs", host), earlierFile);
  return new OwedWorkTracker(journal, records, host);
}

/** A role cannot separate its decision from its change, so this function also applies the task. */
export async function runRole(params: Params<"core.ansible.role">, host: Host): Promise<Plan> {
  const { name: role, tasks_from: tasksFrom, vars = {}, python } = params;
  const bundle = params.bundle as RoleBundle | undefined;
  if (bundle === undefined || params.play === undefined || params.journal === undefined) {
    throw failure(
      "role_missing",
      `The task has no files or no inventory for the role "${role}": use it in a service or destiny, and upgrade the Keeper to the version of this agent`,
    );
  }
  if (!findProgram(python)) {
    checkFailureIsReal(host, `The program "${python}" is missing`);
    throw failure(
      NOT_BEGUN,
      `A role needs Python, but the host has no "${python}": install it, or name another interpreter in "python"`,
    );
  }
  const [{ files, ...play }, { isDryRun }] = [params.play as RolePlay, host];
  const refusals = new Refusals(play, params.accept_differences ?? []);
  const [tracker, report] = [
    trackerOf(role, params.journal as RoleJournal, host),
    new RoleReport(role, host),
  ];
  const request = {
    role,
    tasksFrom,
    vars,
    play,
    sudoUser: host.isDaemon ? undefined : Deno.env.get("SUDO_USER"),
    isDryRun,
    hasSecret: host.hasSecret === true,
    hasEarlierWork: tracker.hasEarlierWork,
  };
  const roleFiles = await obtainFiles(bundle, files, python, host);
  let hasRefused = false;
  const exit = await runRoleProcess(python, roleFiles, request, host, async (event) => {
    await report.record(event, refusals.difference !== undefined);
    const refusal = event.kind === "start" || event.kind === "use"
      ? refusals.find(event)
      : undefined;
    hasRefused ||= refusal !== undefined;
    if (refusal !== undefined) return { refusal };
    const answer = await tracker.record(event);
    return ["start", "use", "act", "pending"].includes(event.kind) ? answer : undefined;
  });
  const isUntouched = hasRefused && !report.mayHaveChanged;
  if (isUntouched) tracker.withdraw();
  const { outcome, fault } = tracker.finish(exit.isSuccess && refusals.difference === undefined);
  for (const name of new Set(isDryRun ? [] : outcome.owed.notified.map(({ handler }) => handler))) {
    host.warnings.add(`The handler "${name}" is pending, until a run of the role succeeds`);
  }
  const plan = report.toPlan(exit, refusals.difference, isUntouched);
  return {
    ...plan,
    result: { ...plan.result, journal: JSON.stringify(outcome) },
    ...fault &&
      { failure: failure("journal_open", `Role "${role}" is incomplete, because ${fault}`) },
  };
}
