// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one-time Admin link that `batuta key admin` creates. Its hash is stored in a file in the
 * server's private directory.
 *
 * Only the server's user and root can write there, and both can already read the state. The command
 * therefore needs neither the API nor the state key, and works whether or not the server is
 * running.
 *
 * @module
 */

import {
  closeSync,
  existsSync,
  fchmodSync,
  lchownSync,
  openSync,
  rmSync,
  writeSync,
} from "node:fs";
import { dirname, join } from "node:path";
import { CodedError } from "../../lib/base/errors.ts";
import { makePrivateDirectory } from "../../lib/base/private_directory.ts";
import { hashOf, newToken } from "./tickets.ts";

const FILE = "admin-link";

/** Lifetime of a link from `batuta key admin`. @limit Access */
export const ADMIN_LINK_MS = 3_600_000;

/** Builds the sign-in URL for a link token. */
export function linkUrl(url: string, token: string): string {
  return `${url}/auth/#link=${token}`;
}

/**
 * Creates the link, replacing any earlier one, and returns its token. The identity may be empty.
 */
export function writeHostLink(directory: string, identity: string, nowMs: number): string {
  const token = newToken();
  try {
    if (!existsSync(directory)) {
      // Root may run this for a server whose user owns the parent directory.
      const { uid, gid } = Deno.statSync(dirname(directory));
      Deno.mkdirSync(directory, { mode: 0o700 });
      if (Deno.statSync(directory).uid === 0) lchownSync(directory, uid ?? 0, gid ?? 0);
    }
    // Remove the file and create it exclusively, so that root never follows a symbolic link.
    rmSync(join(directory, FILE), { force: true });
    const file = openSync(join(directory, FILE), "wx");
    try {
      fchmodSync(file, 0o644);
      writeSync(file, `${hashOf(token)} ${nowMs + ADMIN_LINK_MS} ${identity}`);
    } finally {
      closeSync(file);
    }
    return token;
  } catch (cause) {
    const message =
      `Cannot write to "${directory}" (api.directory), where the one-time Admin link is stored; run this on the server's ` +
      "host, as its user or as root";
    throw new CodedError("permissionDenied", message, { cause });
  }
}

/**
 * The identity that a token is for, or empty for any identity; `undefined` for an invalid token.
 */
export async function findHostLink(
  directory: string,
  token: string,
  nowMs: number,
): Promise<string | undefined> {
  const text = await Deno.readTextFile(join(directory, FILE)).catch(() => "");
  const [hash, untilMs, identity] = text.split(" ");
  if (hash !== hashOf(token) || !(nowMs < Number(untilMs))) return undefined;
  const { mode } = await Deno.stat(directory);
  if (((mode ?? 0) & 0o022) !== 0) {
    const message =
      "Cannot trust this link: other users of the host can write to api.directory, so they could have forged this one-time Admin link";
    throw new CodedError("permissionDenied", message);
  }
  await makePrivateDirectory(directory);
  return identity;
}

/** Consumes the link; `false` if another request consumed it first. */
export function spendHostLink(directory: string): Promise<boolean> {
  return Deno.remove(join(directory, FILE)).then(() => true, () => false);
}
