// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Atomically writes files that contain credentials, such as kubeconfigs, with mode 0600.
 *
 * @module
 */

import { basename, dirname, join } from "node:path";
import { CodedError } from "../base/errors.ts";

/**
 * Replaces a file atomically, because it may contain the only keys to other clusters. A symbolic
 * link is followed, not replaced.
 *
 * @param prepare Gets the path of the complete new file, before that replaces the old one.
 */
export function replacePrivateFile(
  path: string,
  text: string | Uint8Array,
  prepare?: (draft: string) => void,
): void {
  let temporary: string | undefined;
  try {
    const target = followLinks(path);
    Deno.mkdirSync(dirname(target), { recursive: true, mode: 0o700 });
    const name = join(dirname(target), `.${basename(target)}.${crypto.randomUUID()}`);
    using file = Deno.openSync(name, { write: true, createNew: true, mode: 0o600 });
    temporary = name;
    const bytes = typeof text === "string" ? new TextEncoder().encode(text) : text;
    for (let at = 0; at < bytes.length;) at += file.writeSync(bytes.subarray(at));
    file.syncSync();
    prepare?.(temporary);
    Deno.renameSync(temporary, target);
  } catch (cause) {
    if (temporary !== undefined) Deno.removeSync(temporary);
    throw new CodedError("failedPrecondition", `Cannot write file "${path}"`, { cause });
  }
}

/**
 * Resolves symbolic links to a regular file. Returns the path unchanged if the file does not exist.
 */
export function followLinks(path: string): string {
  try {
    if (!Deno.statSync(path).isFile) throw new Error("the path is not a regular file");
    return Deno.realPathSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return path;
    throw error;
  }
}
