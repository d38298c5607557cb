// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs programs with a folder of the test as their `/srv`, where recordings have their files. @module */

import { hasProgram } from "./run_program.ts";

export const HAS_PRIVATE_SRV: boolean = Deno.uid() === 0 && hasProgram("unshare");

/** Returns the command for a mount namespace. `cwd` is a path in that namespace. */
export function withSrv(folder: string, command: readonly string[], cwd = "/"): string[] {
  const script = 'mount --bind "$1" /srv; cd "$2"; shift 2; exec "$@"';
  return ["unshare", "--mount", "sh", "-ec", script, "sh", folder, cwd, ...command];
}
