// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates a directory that only the current user can read or write. @module */

import { CodedError } from "./errors.ts";

/**
 * Creates the directory or sets its mode to 0700. Throws `permissionDenied` if another user owns
 * it.
 */
export async function makePrivateDirectory(path: string): Promise<void> {
  await Deno.mkdir(path, { recursive: true, mode: 0o700 });
  // The process has no permission to read its own UID, so it takes the owner of a new file.
  const probe = await Deno.makeTempFile({ dir: path });
  const [own, directory] = await Promise.all([Deno.stat(probe), Deno.stat(path)]);
  await Deno.remove(probe);
  if (own.uid !== directory.uid) {
    const message =
      `Directory "${path}" must belong to user ${own.uid}: it belongs to ${directory.uid}, which is not the UID of this process`;
    throw new CodedError("permissionDenied", message);
  }
  await Deno.chmod(path, 0o700);
}
