// SPDX-License-Identifier: AGPL-3.0-or-later

/** Classifies tasks by their effect on a host, as far as their sources show it. @module */

import type { Entry } from "./outline.ts";

export function moduleOf({ task: { action } }: Entry): string {
  return action.kind === "module" ? action.module : "";
}

export function appliesRole(entry: Entry): boolean {
  return moduleOf(entry) === "core.ansible.role";
}

export function controlsService(entry: Entry): boolean {
  return /\.(?:service|systemd)/.test(moduleOf(entry));
}

/** Whether a task runs a command or a role, or controls a service. */
export function isAction(entry: Entry): boolean {
  const isCommand = /\.(?:exec|cmd|command|shell)/.test(moduleOf(entry));
  return isCommand || controlsService(entry) || appliesRole(entry);
}

export function onlyWritesFiles(entry: Entry): boolean {
  return /^core\.(?:file|directory|line|block|archive|url|git)\./.test(moduleOf(entry));
}

export function isReadOnly({ task: { action } }: Entry): boolean {
  if (action.kind !== "module" || action.changedWhen === false) return true;
  return action.params.get("read_only")?.node.value === true ||
    ["core.http.probe", "core.debug.print", "core.file.read"].includes(action.module);
}

/** A probe whose result no task reads has no other purpose than to fail on a broken host. */
export function isHealthCheck(entry: Entry): boolean {
  const isProbe = moduleOf(entry) === "core.http.probe" || isAction(entry) && isReadOnly(entry);
  return isProbe && entry.task.register === undefined;
}
