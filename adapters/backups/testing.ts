// SPDX-License-Identifier: AGPL-3.0-or-later

/** Fake etcd snapshots for tests of backup locations. @module */

import { Buffer } from "node:buffer";
import { createHash, randomBytes } from "node:crypto";
import type { NewBackup } from "./archive.ts";

/**
 * A snapshot with a valid checksum. `sizeBytes` must be a multiple of 512; `pages` is the page
 * count in its header. Its content repeats after `randomSize` bytes.
 */
export function fakeSnapshot(sizeBytes: number, pages = 0n, randomSize = 509): Buffer {
  const database = Buffer.alloc(sizeBytes, randomBytes(randomSize));
  database.writeUInt32LE(0xed0cdaed, 16);
  database.writeUInt32LE(4096, 24);
  database.writeBigUInt64LE(pages, 56);
  return Buffer.concat([database, createHash("sha256").update(database).digest()]);
}

/** A backup that streams the snapshot in chunks, as a machine does. */
export function backupOf(bytes: Uint8Array, pieceBytes = 32_768): NewBackup {
  const pieces = async function* () {
    for (let at = 0; at < bytes.length; at += pieceBytes) yield bytes.subarray(at, at + pieceBytes);
  };
  const versions = { talos: "1.12.11", kubernetes: "1.34.1", etcd: "3.6.4" };
  return {
    cluster: "one",
    versions,
    secrets: { secretboxEncryptionSecret: "at-rest" },
    snapshot: pieces(),
  };
}
