// SPDX-License-Identifier: AGPL-3.0-or-later

/** Implements `core.ansible.role`: ansible-core runs a play with the role on this host. @module */

import { resolve } from "node:path";
import {
  CONTROL_NODE,
  describeDelegation,
  findActionRefusal,
} from "../../destiny/modules/ansible_actions.ts";
import { unpack } from "../../destiny/modules/ansible_archive.ts";
import { listPackages, type RoleBundle } from "../../destiny/modules/ansible_role.ts";
import type { RoleRequest, StartEvent } from "../roles/events.ts";
import { obtainPackage, writeTemporaryTree } from "../roles/packages.ts";
import { PendingHandlers } from "../roles/pending_handlers.ts";
import { runRoleProcess } from "../roles/process.ts";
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
    project: writeTemporaryTree(cache, unpack(Uint8Array.fromBase64(bundle.archive)), host),
  };
}

function findRefusal({ action, params, delegate }: StartEvent, sid: string): string | undefined {
  if (delegate && ![sid, ...CONTROL_NODE].includes(delegate)) return describeDelegation(delegate);
  return findActionRefusal(action, params);
}

/** A role cannot separate its decision from its change, so this function also applies the task. */
export async function runRole(params: Params<"core.ansible.role">, host: Host): Promise<Plan> {
  const { name: role, tasks_from: tasksFrom, vars = {}, python } = params;
  const bundle = params.bundle as RoleBundle | undefined;
  if (bundle === undefined) {
    throw failure(
      "role_missing",
      `The task has no files of the role "${role}": use it in a service or destiny`,
    );
  }
  const [{ sid, covens }, { isDryRun }] = [bundle, host];
  const file = `${makePrivateFolder("ansible-handlers", host)}/${role}.json`;
  const [handlers, report] = [new PendingHandlers(file, vars), new RoleReport(role, host)];
  const hasPendingHandlers = handlers.due.length > 0;
  const request = {
    role,
    tasksFrom,
    vars,
    sid,
    covens,
    isDryRun,
    hasPendingHandlers,
    ...await obtainFiles(bundle, python, host),
  };
  const exit = await runRoleProcess(python, request, host, async (event) => {
    handlers.record(event);
    await report.record(event);
    if (!isDryRun) await handlers.save();
    if (event.kind === "pending") return { notify: handlers.due };
    return event.kind === "start" ? { refusal: findRefusal(event, sid) } : undefined;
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
  return report.toPlan(exit);
}
