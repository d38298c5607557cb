// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells which of Ansible's actions cannot work on a managed host, for the linter and the agent. @module */

type Args = Readonly<Record<string, unknown>>;

/** The names that are known to be action plug-ins or keywords. An agent also finds all others. */
const ACTION_PLUGINS: ReadonlySet<string> = new Set(
  `add_host assemble assert async_status copy debug fail fetch gather_facts group_by import_playbook
  import_role import_tasks include include_role include_tasks include_vars meta package pause raw
  reboot script set_fact set_stats shell template unarchive uri validate_argument_spec
  wait_for_connection ansible.posix.patch ansible.posix.synchronize
  community.general.iptables_state community.general.shutdown`.split(/\s+/),
);

const CORE_MODULES: ReadonlyMap<string, string> = new Map(Object.entries({
  copy: "core.file.copied",
  debug: "core.debug.print",
  fetch: "core.file.read",
  import_role: "core.ansible.role",
  include_role: "core.ansible.role",
  package: "core.pkg.installed",
  reboot: "core.host.rebooted",
  shell: "core.cmd.shell",
  template: "core.file.rendered",
  unarchive: "core.archive.extracted",
}));

const REFUSED_IN_ROLES: ReadonlyMap<string, string> = new Map(Object.entries({
  add_host: "A role runs on one host, and cannot add another: use core.soul.registered",
  fetch: "A role runs on its host, so a fetched file would stay there: use core.file.read",
  reboot: "A role runs on its host, and cannot outlast a reboot: use core.host.rebooted after it",
}));

/** The names by which a role means Ansible's control node, which here is the managed host. */
export const CONTROL_NODE: readonly string[] = ["localhost", "127.0.0.1", "::1"];

export function shortNameOf(action: string): string {
  return action.replace(/^ansible\.(?:builtin|legacy)\./, "");
}

/** Whether an action manages packages, so that a timeout or a cancellation must not stop it halfway. */
export function isPackageManager(action: string): boolean {
  return /(?:^|\.)(?:package|apt|apt_rpm|dnf5?|yum|apk|zypper|pacman)$/.test(action);
}

/** Without its action plug-in a module can do harm: `copy` would move `src` on the host. */
function worksWithoutAction(name: string, { remote_src, src }: Args): boolean {
  if (["command", "service", "dnf", "yum"].includes(name)) return true;
  if (name === "uri" && src === undefined) return true;
  return ["copy", "assemble", "uri"].includes(name) && /^(?:true|yes)$/i.test(String(remote_src));
}

/** Returns the reason why a module cannot run outside a role, if there is one. */
export function findModuleRefusal(
  module: string,
  args: Args,
  hasAction: boolean = ACTION_PLUGINS.has(shortNameOf(module)),
): string | undefined {
  const name = shortNameOf(module);
  if (!hasAction || worksWithoutAction(name, args)) return undefined;
  const replacement = CORE_MODULES.get(name) ?? "it in a role, with core.ansible.role";
  return `Module "${module}" needs an action plug-in, which only Ansible itself can run: use ${replacement}`;
}

/** Returns the reason why a role cannot use an action with these parameters, if there is one. */
export function findActionRefusal(action: string, params: readonly string[]): string | undefined {
  const name = shortNameOf(action);
  const hasDuration = params.includes("seconds") || params.includes("minutes");
  if (name !== "pause" || hasDuration) return REFUSED_IN_ROLES.get(name);
  return "A role has no terminal, and cannot wait for an answer: pass the answer as a variable";
}

export function describeDelegation(target: string): string {
  return `A role runs on its host, and cannot delegate a task to "${target}": do that in a task of the scenario, with "delegate_to"`;
}
