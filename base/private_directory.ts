// SPDX-License-Identifier: AGPL-3.0-or-later

/** A directory into which no other user of the host can look or write. @module */

import { CodedError } from "./errors.ts";

/** Makes the directory or closes it. Throws `permissionDenied` when it is another user's. */
export async function makePrivateDirectory(path: string): Promise<void> {
  await Deno.mkdir(path, { recursive: true, mode: 0o700 });
  // The process may not ask for its own user; a file that it makes tells.
  const probe = await Deno.makeTempFile({ dir: path });
  const [own, directory] = await Promise.all([Deno.stat(probe), Deno.stat(path)]);
  await Deno.remove(probe);
  if (own.uid !== directory.uid) {
    const message = `"${path}" must belong to user ${own.uid}: it belongs to ${directory.uid}`;
    throw new CodedError("permissionDenied", message);
  }
  await Deno.chmod(path, 0o700);
}
