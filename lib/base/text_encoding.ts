// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decodes text files in UTF-8 or UTF-16. @module */

import { CodedError } from "./errors.ts";

/**
 * Decodes the content of the file at `path`, by default without its byte order mark.
 *
 * @throws CodedError `invalidArgument` if it is not valid Unicode: a password with a replaced
 *   character would silently reach the machines.
 */
export function decodeText(bytes: Uint8Array, path: string, { keepsUtf8Bom = false } = {}): string {
  const encoding = encodingOf(bytes);
  try {
    const ignoreBOM = keepsUtf8Bom && encoding === "UTF-8";
    return new TextDecoder(encoding, { fatal: true, ignoreBOM }).decode(bytes);
  } catch {
    const text = decodeLeniently(bytes);
    const line = text.slice(0, text.indexOf("\ufffd")).split(/\r\n?|\n/).length;
    throw new CodedError(
      "invalidArgument",
      `Cannot read file "${path}": line ${line} is not ${encoding}; save the file as UTF-8`,
    );
  }
}

/** Decodes a file only to look at it. Invalid bytes become replacement characters. */
export function decodeLeniently(bytes: Uint8Array): string {
  return new TextDecoder(encodingOf(bytes)).decode(bytes);
}

/**
 * Detects the encoding by the byte order mark. Windows PowerShell writes UTF-16 when output is
 * redirected with `>`, and YAML allows that encoding.
 */
function encodingOf([first, second]: Uint8Array): string {
  if (first === 0xff && second === 0xfe) return "UTF-16LE";
  return first === 0xfe && second === 0xff ? "UTF-16BE" : "UTF-8";
}
