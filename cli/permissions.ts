// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Revokes the Deno permissions that a subcommand does not need.
 *
 * The executable starts with the permissions of all subcommands. The others are revoked before the
 * subcommand is loaded, and neither the process nor its workers can get them back. Open files and
 * libraries stay usable, so this must happen before anything is opened.
 *
 * @module
 */

import { CodedError } from "../lib/base/errors.ts";
import type { Config } from "../server/config/parse_config.ts";
import { commandWords } from "./leading_options.ts";

const ALL = ["env", "ffi", "net", "read", "run", "sys", "write"] as const;

/** A Deno permission. */
export type Permission = (typeof ALL)[number];

/** The permissions of a server. `serve` narrows them to lists (`server/config/permissions.ts`). */
const SERVE: readonly Permission[] = ["env", "net", "read", "sys", "write"];

/**
 * The permissions of each subcommand; add a line for a new command that writes files. `run` and
 * `ffi` bypass all other limits. So `run` is kept only to open an editor or a browser, or until the
 * configuration shows whether it is needed. `ffi` is kept by the server until its tunnel is up, by
 * the Keeper until it has bound `malloc_trim`, and by the agent, which runs arbitrary programs anyway.
 */
const PERMISSIONS_BY_COMMAND: Readonly<Record<string, readonly Permission[]>> = {
  apply: ["env", "net", "read", "sys"],
  check: ["env", "net", "read", "sys"],
  init: ["env", "read", "sys", "write"],
  serve: [...SERVE, "run", "ffi"],
  lab: ["env", "net", "read", "run", "sys", "write"],
  ctl: ["env", "net", "read", "sys"],
  "ctl cluster export": ["env", "net", "read", "sys", "write"],
  "ctl edit": ["env", "net", "read", "run", "sys", "write"],
  "ctl patch edit": ["env", "net", "read", "run", "sys", "write"],
  "ctl login": ["env", "net", "read", "run", "sys", "write"],
  "ctl logout": ["env", "net", "read", "sys", "write"],
  "ctl context": ["env", "net", "read", "sys", "write"],
  "key admin": ["env", "read", "sys", "write"],
  "ctl template": ["env", "net", "read", "run", "sys", "write"],
  "ctl template delete": ["env", "net", "read", "sys"],
  "ctl template export": ["env", "net", "read", "sys", "write"],
  "ctl template status": ["env", "net", "read", "sys"],
  "ctl support": ["env", "net", "read", "sys", "write"],
  "backup open": ["env", "read", "sys", "write"],
  "bundle create": ["env", "net", "read", "sys", "write"],
  "bundle import": ["env", "read", "sys", "write"],
  "bundle remove": ["env", "read", "sys", "write"],
  configure: ["env", "read", "sys", "write"],
  dictionary: ["env", "net", "read", "sys", "write"],
  keeper: SERVE,
  "keeper lab": [...SERVE, "run"],
  "keeper run": [...SERVE, "run", "ffi"],
  "key provider": ["env", "net", "read", "sys"],
  "key rotate": [...SERVE, "run"],
  "soul apply": [...SERVE, "run", "ffi"],
  "soul init": [...SERVE, "run"],
  "soul run": [...SERVE, "run", "ffi"],
  "soul facts": ["env", "read", "run", "sys"],
  "ctl kubeconfig": ["env", "net", "read", "sys", "write"],
  "ctl kubetoken": ["env", "net", "read", "sys", "write"],
  "ctl talosconfig": ["env", "net", "read", "sys", "write"],
  "soulctl apply": ["env", "read", "run", "sys", "write"],
  "soulctl ssh": ["env", "read", "run", "sys", "write"],
  soulctl: ["env", "net", "read", "sys"],
  "soulctl test": ["env", "read", "sys"],
  "soulctl archon": SERVE,
  "soulctl journal": SERVE,
  state: ["env", "read", "sys", "write"],
  "state restore": [...SERVE, "run"],
};

/**
 * The default, for commands without network access or writes: `config`, most of `key`, and help.
 */
const DEFAULT_PERMISSIONS: readonly Permission[] = ["env", "read", "sys"];

/** The permissions that a command line needs. */
export function permissionsOf(args: readonly string[]): readonly Permission[] {
  const find = (name: string) =>
    Object.hasOwn(PERMISSIONS_BY_COMMAND, name) ? PERMISSIONS_BY_COMMAND[name] : undefined;
  const words = commandWords(args);
  const findFirst = (count: number) => find(words.slice(0, count).join(" "));
  return findFirst(3) ?? findFirst(2) ?? findFirst(1) ?? DEFAULT_PERMISSIONS;
}

/** The permissions that `batuta key rotate` and `state restore` need with this configuration. */
export function permissionsToRotate({ state }: Config): readonly Permission[] {
  const startsEtcd = state.kind === "etcd" && state.etcd.child.dataDirectory !== undefined;
  return startsEtcd ? [...SERVE, "run"] : SERVE;
}

/**
 * Revokes all other permissions for the rest of the process.
 *
 * @throws CodedError `permissionDenied` when the runtime keeps one of them granted.
 */
export function keepPermissions(kept: readonly Permission[]): void {
  for (const name of ALL) if (!kept.includes(name)) revokePermission(name);
}

/** Revokes one permission for this thread, and for the workers that share its permissions. */
export function revokePermission(name: Permission): void {
  if (Deno.permissions.revokeSync({ name }).state !== "granted") return;
  throw new CodedError("permissionDenied", `Cannot drop the Deno runtime permission "${name}"`);
}

/** The permissions that this thread has without a list that limits them. */
export function unrestrictedPermissions(): Permission[] {
  return ALL.filter((name) => Deno.permissions.querySync({ name }).state === "granted");
}

/** Revokes the system information permissions that only the Soul Stack agent needs. */
export function revokeSystemInfo(): void {
  // If all of `sys` is granted, revoking one kind would also revoke access to the host name.
  if (Deno.permissions.querySync({ name: "sys" }).state === "granted") return;
  for (
    const kind of ["networkInterfaces", "systemMemoryInfo", "osRelease", "uid", "gid"] as const
  ) {
    Deno.permissions.revokeSync({ name: "sys", kind });
  }
}
