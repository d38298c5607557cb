// SPDX-License-Identifier: AGPL-3.0-or-later

/** Narrows the mode of an existing file into which a task writes a secret. @module */

import { NARROWED_FILE } from "../../destiny/modules/file_states.ts";
import type { Attributes, Entry } from "./disk.ts";
import { failure } from "./failure.ts";
import { resolveParentPath } from "./files.ts";
import type { Host } from "./host.ts";

/** Logins or name resolution fail on the whole host if users cannot read one of these. */
const READ_BY_ALL =
  /^\/etc\/(?:passwd|group|hosts|hostname|resolv\.conf|nsswitch\.conf|profile|bash\.bashrc|bashrc|shells|services|ssh\/ssh_config)$/;

function refuseSharedFile(path: string): void {
  if (!READ_BY_ALL.test(resolveParentPath(path))) return;
  throw failure(
    "secret_readable",
    `Cannot write "${path}": the task has a secret, no_log or a private src, and every user must be able to read this file; set mode: "0644" if they may see what it writes`,
  );
}

/**
 * Returns the attributes for a file that gets the task's secret. Unless the task names a mode, other
 * users lose their access. A group keeps its access, unless it is only the agent's default group.
 *
 * @param advice how a task lets a service read the file, or empty if only root does
 */
export function narrowForSecret(
  host: Host,
  path: string,
  now: Entry | undefined,
  wanted: Attributes,
  advice = "set owner, group or mode",
): Attributes {
  if (!host.hasSecret || wanted.mode !== undefined || !now || (now.mode & 0o004) === 0) {
    return wanted;
  }
  refuseSharedFile(path);
  const { uid = now.uid, gid = now.gid } = wanted;
  const keepsGroup = wanted.gid !== undefined || gid !== Deno.gid();
  const readers = `the user ${uid}${keepsGroup ? ` and the group ${gid}` : ""}`;
  host.warnings.add(
    `"${path}" has a secret, so from now on only ${readers} can read it${
      advice && `: if a service reads it as another user, ${advice}`
    }`,
  );
  if (host.isUnlogged) host.warnings.add(NARROWED_FILE);
  const isSameOwner = uid === now.uid && gid === now.gid;
  return {
    ...wanted,
    mode: now.mode & ((isSameOwner ? 0o7700 : 0o1700) | (keepsGroup ? 0o070 : 0)),
  };
}
