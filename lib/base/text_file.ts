// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the text files that users supply, in UTF-8 or UTF-16, without a byte order mark. @module */

import { decodeLeniently, decodeText } from "./text_encoding.ts";

/** Throws Deno's error for a file that it cannot open, and a CodedError for invalid Unicode. */
export function readTextFile(path: string): string {
  return decodeText(Deno.readFileSync(path), path);
}

/** Reads certificates or keys. They are ASCII, and the comments between them may be in any encoding. */
export function readKeyFile(path: string): string {
  return decodeLeniently(Deno.readFileSync(path));
}
