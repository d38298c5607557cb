// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Atomically writes files that contain credentials, such as kubeconfigs, with mode 0600. Windows has
 * no modes: there a file inherits the access rules of its folder.
 *
 * @module
 */

import { basename, dirname, join } from "node:path";
import { rmSync, writeFileSync } from "node:fs";
import { CodedError } from "../lib/base/errors.ts";
import { HOST, isFileBusy } from "./platform.ts";

const RETRY_MS = 25;
const MAX_WAIT_MS = 5_000;

/** Repeats a file operation while another program is in its way. */
function retryWhileBusy(operation: () => void, waitMs = MAX_WAIT_MS): void {
  for (let waited = 0;; waited += RETRY_MS) {
    try {
      return operation();
    } catch (error) {
      const isBusy = error instanceof Deno.errors.AlreadyExists || isFileBusy(HOST, error);
      if (!isBusy || waited >= waitMs) throw error;
      Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, RETRY_MS);
    }
  }
}

/**
 * Runs a short change of a file while it holds `PATH.lock`. `kubectl` locks a kubeconfig in the same
 * way, and it works on every platform and file system.
 */
export function withFileLock<T>(path: string, change: () => T, waitMs = MAX_WAIT_MS): T {
  const lock = `${path}.lock`;
  try {
    Deno.mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
    retryWhileBusy(() => Deno.writeTextFileSync(lock, "", { createNew: true }), waitMs);
  } catch (cause) {
    if (cause instanceof Deno.errors.AlreadyExists) {
      const advice = `if no other program is changing it, delete "${lock}"`;
      throw new CodedError("aborted", `Cannot write file "${path}": it is locked; ${advice}`);
    }
    // A link in a read-only folder may lead to a writable file. If not, the write reports it.
    return change();
  }
  try {
    return change();
  } finally {
    retryWhileBusy(() => Deno.removeSync(lock));
  }
}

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
    temporary = name;
    writeFileSync(name, text, { flag: "wx", mode: 0o600, flush: true });
    prepare?.(name);
    // Windows cannot replace a file while `kubectl` or a virus scanner reads it.
    retryWhileBusy(() => Deno.renameSync(name, target));
  } catch (cause) {
    if (temporary !== undefined) rmSync(temporary, { force: true });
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
