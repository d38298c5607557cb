// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Writes the private files of commands: keys, logins, states.
 *
 * @module
 */

import { basename, dirname, join } from "node:path";
import { CodedError } from "../base/errors.ts";

/**
 * Writes a file that only its owner reads. Whatever happens meanwhile, it has its old or its new text:
 * it may hold the only keys to other clusters. A symbolic link stays one.
 */
export function replacePrivateFile(path: string, text: string | Uint8Array): void {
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
    Deno.renameSync(temporary, target);
  } catch (cause) {
    if (temporary !== undefined) Deno.removeSync(temporary);
    throw new CodedError("failedPrecondition", `Cannot write file "${path}"`, { cause });
  }
}

/** The regular file that a path leads to, or the path itself where there is none yet. */
export function followLinks(path: string): string {
  try {
    if (!Deno.statSync(path).isFile) throw new Error("it is no regular file");
    return Deno.realPathSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return path;
    throw error;
  }
}
