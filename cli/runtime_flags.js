// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Deno flags with which every kind of package starts the program. This file is plain
 * JavaScript, because Node.js imports it too.
 *
 * @module
 */

/**
 * The union of the permissions that all subcommands need. Each subcommand revokes the others before
 * it is loaded (`cli/permissions.ts`).
 *
 * File and environment access is unrestricted, because users choose the paths and variable names.
 * Network access is unrestricted, because sending UDP to any peer requires that. FFI is used only
 * for the system's C library, by the server's tunnel, the agent and the prompts of `ctl`; Deno
 * cannot restrict it to a library name.
 *
 * @type {readonly string[]}
 */
export const PERMISSIONS = [
  "--no-prompt",
  "--allow-net",
  "--allow-read",
  "--allow-write",
  "--allow-env",
  "--allow-run",
  "--allow-ffi",
  "--allow-sys=hostname,networkInterfaces,systemMemoryInfo,osRelease,statfs,uid,gid",
];

/** @type {readonly string[]} */
export const UNSTABLE = ["--unstable-net", "--unstable-kv", "--unstable-worker-options"];
