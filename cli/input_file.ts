// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads input files named on the command line, in UTF-8 or UTF-16 and up to a size limit.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError } from "../lib/base/errors.ts";
import { decodeText } from "../lib/base/text_encoding.ts";
import { MAX_YAML_BYTES } from "../lib/lang/yaml/expansion.ts";
import { usageError } from "./usage.ts";

/** Whether a path names standard input. Deno opens the device files only with all permissions. */
export function isStandardInput(path: string): boolean {
  return ["-", "/dev/stdin", "/dev/fd/0", "/proc/self/fd/0"].includes(path);
}

/**
 * Reads a file as text; `-` is standard input.
 *
 * @throws CodedError `notFound` when it cannot be read, `invalidArgument` when it is too large or not
 *   valid Unicode.
 */
export function readText(path: string, options?: Parameters<typeof decodeText>[2]): string {
  return decodeText(readBytes(path), path, options);
}

/** Reads a file. Stops at the size limit, because a pipe or a device has no size to check in advance. */
export function readBytes(path: string): Uint8Array {
  const chunks: Uint8Array[] = [];
  let size = 0;
  try {
    using file = isStandardInput(path) ? undefined : Deno.openSync(path);
    const buffer = new Uint8Array(64 << 10);
    while (size <= MAX_YAML_BYTES) {
      const count = (file ?? Deno.stdin).readSync(buffer);
      if (count === null) return Buffer.concat(chunks);
      chunks.push(buffer.slice(0, count));
      size += count;
    }
  } catch (cause) {
    if (cause instanceof Deno.errors.NotCapable) {
      const advice = 'pipe its content to the command, and pass "-" instead';
      throw new CodedError("notFound", `Cannot read file "${path}": ${advice}`);
    }
    throw new CodedError("notFound", `Cannot read file "${path}"`, { cause });
  }
  throw new CodedError(
    "invalidArgument",
    `Cannot read file "${path}": it is larger than ${MAX_YAML_BYTES >> 20} MiB`,
  );
}

/** Reads a file of credentials, without the surrounding white space and with Unix line endings. */
export function readCredentialFile(option: string, path: string | undefined): string {
  if (path === undefined) return "";
  const text = readText(path).replaceAll("\r\n", "\n").trim();
  if (text === "") throw usageError(`${option}: the file "${path}" is empty`);
  return text;
}
