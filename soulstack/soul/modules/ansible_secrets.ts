// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps Ansible's modules from leaving the task's secret in a world-readable file. @module */

import { join, resolve } from "node:path";
import { NARROWED_FILE } from "../../destiny/modules/file_states.ts";
import { findOnDisk } from "../host/disk.ts";
import { failure } from "../host/failure.ts";
import { formatMode } from "../host/file_steps.ts";
import { realPathOf } from "../host/files.ts";
import type { Host } from "../host/host.ts";
import { narrowForSecret } from "../host/secret_modes.ts";

export type Args = Readonly<Record<string, unknown>>;

/** The modules that write their parameters into the file at `path` or `dest`, and take a `mode`. */
const WRITES_FILE =
  /^(?:ansible\.builtin\.(?:copy|lineinfile|blockinfile|replace|get_url)|community\.general\.(?:ini_file|htpasswd))$/;

const WRITES_REPOSITORY = /^ansible\.builtin\.(?:apt|deb822|yum)_repository$/;

/** A password, a token in the place of the user, or a query. The user of an SSH URL is no secret. */
const URL_WITH_CREDENTIALS = /^(?:https?|ftps?):\/\/(?:[^/]*@|.*\?)|:\/\/[^/@]*:[^/]*@/i;

function isPrivate(path: string): boolean {
  const now = findOnDisk(realPathOf(path));
  return now !== undefined && (now.mode & (now.kind === "directory" ? 0o001 : 0o004)) === 0;
}

/** Returns advice if a module would store the secret in a file whose mode the agent cannot set. */
function findReadableSecret(module: string, args: Args): string | undefined {
  const { dest, cron_file, umask = null, mode = null } = args;
  if (WRITES_REPOSITORY.test(module) && mode === null) {
    return 'use core.repo.present, or set mode: "0600" for a new file, or "0644" if every user may read it';
  }
  if (module === "ansible.builtin.cron" && cron_file) {
    const path = resolve("/etc/cron.d", String(cron_file));
    if (isPrivate(path)) return undefined;
    return 'use core.cron.present, or first give cron_file mode: "0600" with core.file.present';
  }
  const storesUrl = module === "ansible.builtin.git" && typeof dest === "string" &&
    URL_WITH_CREDENTIALS.test(String(args.repo ?? args.name));
  if (!storesUrl || isPrivate(join(dest, ".git"))) return undefined;
  // Git keeps the mode of an existing configuration, whatever the umask.
  const isNew = findOnDisk(realPathOf(join(dest, ".git"))) === undefined;
  if (umask !== null && (isNew || (parseInt(String(umask), 8) & 0o004) === 0)) return undefined;
  const narrowing = isNew
    ? 'set umask: "0077"'
    : 'first give .git mode: "0700" with core.directory.present';
  return `use core.git.pulled, or ${narrowing}, or set umask: "0022" if every user may read its URL`;
}

/**
 * Returns the mode that keeps the task's secret from other users, as the core modules do. Fails the
 * task if no mode can.
 */
export function secretModeOf(module: string, args: Args, host: Host): string | undefined {
  if (!host.hasSecret || args.state === "absent") return undefined;
  const advice = findReadableSecret(module, args);
  if (advice !== undefined) {
    throw failure(
      "secret_readable",
      `Module "${module}" would leave the task's secret in a world-readable file: ${advice}`,
    );
  }
  const path = args.path ?? args.dest ?? args.destfile ?? args.name;
  const writes = WRITES_FILE.test(module) && typeof path === "string";
  if (!writes || (args.mode ?? null) !== null) return undefined;
  const now = findOnDisk(realPathOf(path));
  // The module chooses the name of a file in a directory, so that file may or may not exist.
  if (now?.kind === "directory") {
    host.warnings.add(
      host.isUnlogged
        ? NARROWED_FILE
        : `The task has a secret, so other users cannot read its file in "${path}": if a service does, set owner, group or mode`,
    );
  }
  if (now?.kind !== "file") return args.group === undefined ? "go-rwx" : "o-rwx";
  const named = args.group === undefined ? {} : { gid: now.gid };
  const { mode } = narrowForSecret(host, path, now, named);
  return mode === undefined ? undefined : formatMode(mode);
}
