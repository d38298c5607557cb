// SPDX-License-Identifier: AGPL-3.0-or-later

/** Opens support bundles for tests. @module */

import { Uint8ArrayReader, ZipReader } from "@zip.js/zip.js/lib/zip-core.js";

/** The files of an archive by their paths; a wrong checksum is an error. */
export async function unzip(bytes: Uint8Array): Promise<Record<string, Uint8Array>> {
  const options = { useWebWorkers: false, checkSignature: true };
  const reader = new ZipReader(new Uint8ArrayReader(new Uint8Array(bytes)), options);
  const files: Record<string, Uint8Array> = {};
  for (const entry of await reader.getEntries()) {
    if (!entry.directory) files[entry.filename] = new Uint8Array(await entry.arrayBuffer());
  }
  return files;
}
