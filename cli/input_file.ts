// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the files that people name on the command line, as their editors and shells save them.
 *
 * @module
 */

import { readFileSync } from "node:fs";
import { CodedError } from "../base/errors.ts";

/**
 * Reads a file as text; `-` is standard input.
 *
 * @throws CodedError `notFound` when it cannot be read, `invalidArgument` when it is no Unicode: a
 *   password with a letter replaced would reach the machines without a word.
 */
export function readText(path: string): string {
  const bytes = readBytes(path);
  const encoding = encodingOf(bytes);
  try {
    return new TextDecoder(encoding, { fatal: true }).decode(bytes);
  } catch {
    const text = new TextDecoder(encoding).decode(bytes);
    const line = text.slice(0, text.indexOf("\ufffd")).split(/\r\n?|\n/).length;
    throw new CodedError(
      "invalidArgument",
      `Cannot read file "${path}": line ${line} is not ${encoding}; save the file as UTF-8`,
    );
  }
}

function readBytes(path: string): Uint8Array {
  try {
    return path === "-" ? readFileSync(0) : Deno.readFileSync(path);
  } catch (cause) {
    throw new CodedError("notFound", `Cannot read file "${path}"`, { cause });
  }
}

/** Windows PowerShell writes UTF-16 with its mark for `>`; YAML allows it. */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "UTF-16LE";
  return first === 0xfe && second === 0xff ? "UTF-16BE" : "UTF-8";
}
