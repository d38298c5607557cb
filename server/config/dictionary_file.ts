// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Verifies, downloads and saves the Zstandard dictionary file that Omni clients compress fields
 * with.
 *
 * @module
 */

import { createHash } from "node:crypto";
import { CodedError } from "../../lib/base/errors.ts";
import { fetchBuffered } from "../../lib/base/http_client.ts";
import { writeAtomically } from "../../lib/base/atomic_write.ts";
import { writeAll } from "../../lib/rpc/stream/write_all.ts";

/** The only supported dictionary. Frames refer to it by its ID. */
export const DICTIONARY = {
  id: 1,
  sizeBytes: 65_536,
  sha256: "8238079ff3eb9ff1142cdf5b10d4e08bea4c70103490e4a7beff8f9b92098cc9",
} as const;

/** Where the client's authors publish the file. */
export const DICTIONARY_URL = "https://raw.githubusercontent.com/siderolabs/omni/" +
  "b1ea5df26e4ea80857a444c1c982387863cadbd9/client/pkg/compression/data/config.1.zdict";

/** Whether bytes are the dictionary. */
export function isDictionary(bytes: Uint8Array): boolean {
  return bytes.length === DICTIONARY.sizeBytes &&
    createHash("sha256").update(bytes).digest("hex") === DICTIONARY.sha256;
}

/** The download limit in bytes; a larger response cannot be the dictionary. */
const MAX_BYTES = 1 << 20;

/**
 * Downloads the dictionary.
 *
 * @throws CodedError `unavailable` with the reason if the download fails or has the wrong hash.
 */
export async function downloadDictionary(url: string, signal: AbortSignal): Promise<Uint8Array> {
  try {
    const response = await fetchBuffered(url, { signal, redirect: "follow", maxBytes: MAX_BYTES });
    if (!response.ok) throw new Error(`the response has HTTP status ${response.status}`);
    const bytes = await response.bytes();
    if (!isDictionary(bytes)) throw new Error(`its SHA-256 is not ${DICTIONARY.sha256}`);
    return bytes;
  } catch (cause) {
    throw new CodedError(
      "unavailable",
      `Cannot download the zstd dictionary for config patches from ${url}`,
      { cause },
    );
  }
}

/** Saves the dictionary atomically. */
export function keepDictionary(path: string, bytes: Uint8Array): Promise<void> {
  return writeAtomically(path, (file) => writeAll(file, bytes), 0o666);
}
