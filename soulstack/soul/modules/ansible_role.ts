// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.ansible.role`: ansible-core runs a play with the role on this host. @module */

import { resolve } from "node:path";
import { unpack } from "../../destiny/modules/ansible_archive.ts";
import {
  listPackages,
  type RoleBundle,
  type RolePlay,
} from "../../destiny/modules/ansible_role.ts";
import type { RoleRequest } from "../roles/events.ts";
import { obtainPackage, writeTemporaryTree } from "../roles/packages.ts";
import { PendingHandlers } from "../roles/pending_handlers.ts";
import { runRoleProcess } from "../roles/process.ts";
import { Refusals } from "../roles/refusals.ts";
import { RoleReport } from "../roles/report.ts";
import { failure } from "../host/failure.ts";
import { type Host, pluginFolderOf } from "../host/host.ts";
import type { Params, Plan } from "../host/plan.ts";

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
): Promise<Pick<RoleRequest, "core" | "collections" | "project">> {
  const cache = makePrivateFolder("ansible", host);
  const folders: string[] = [];
  for (const name of listPackages(bundle)) {
    folders.push(await obtainPackage(cache, name, python, host));
  }
  const [core = "", ...collections] = folders;
  return {
    core,
    collections,
    project: writeTemporaryTree(
      cache,
      [bundle.archive, ...files].flatMap((archive) => unpack(Uint8Array.fromBase64(archive))),
      host,
    ),
  };
}

/** A role cannot separate its decision from its change, so this function also applies the task. */
export async function runRole(params: Params<"core.ansible.role">, host: Host): Promise<Plan> {
  const { name: role, tasks_from: tasksFrom, vars = {}, python } = params;
  const bundle = params.bundle as RoleBundle | undefined;
  if (bundle === undefined || params.play === undefined) {
    throw failure(
      "role_missing",
      `The task has no files or no inventory for the role "${role}": use it in a service or destiny, and upgrade the Keeper to the version of this agent`,
    );
  }
  const [{ files, ...play }, { isDryRun }] = [params.play as RolePlay, host];
  const refusals = new Refusals(play, params.accept_differences ?? []);
  const file = `${makePrivateFolder("ansible-handlers", host)}/${role}.json`;
  const [handlers, report] = [new PendingHandlers(file, vars), new RoleReport(role, host)];
  const hasPendingHandlers = handlers.due.length > 0;
  const request = {
    role,
    tasksFrom,
    vars,
    play,
    sudoUser: host.isDaemon ? undefined : Deno.env.get("SUDO_USER"),
    isDryRun,
    hasPendingHandlers,
    ...await obtainFiles(bundle, files, python, host),
  };
  const exit = await runRoleProcess(python, request, host, async (event) => {
    handlers.record(event);
    await report.record(event, refusals.difference !== undefined);
    if (!isDryRun) await handlers.save();
    if (event.kind === "pending") return { notify: handlers.due };
    return event.kind === "start" || event.kind === "use"
      ? { refusal: refusals.find(event) }
      : undefined;
  });
  if (!isDryRun) {
    if (exit.isSuccess) handlers.recordSuccess();
    await handlers.save();
    for (const name of handlers.remaining) {
      host.warnings.add(
        `The handler "${name}" is pending: the role's next run on this host runs it, unless you remove ${file}`,
      );
    }
  }
  return report.toPlan(exit, refusals.difference);
}
