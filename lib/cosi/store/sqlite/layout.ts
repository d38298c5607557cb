// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The schema of the SQLite state file.
 *
 * IDs are stored as salted hashes, because an encrypted state must not reveal the names of machines
 * and clusters. Namespaces and types are stored in plain text.
 *
 * @module
 */

import { createHash } from "node:crypto";

/** The SQL that creates the tables of a new file. */
export const SCHEMA = `
  CREATE TABLE meta (name TEXT PRIMARY KEY, value BLOB NOT NULL) WITHOUT ROWID;
  CREATE TABLE kinds (
    kind INTEGER PRIMARY KEY, namespace TEXT NOT NULL, type TEXT NOT NULL,
    revision INTEGER NOT NULL, count INTEGER NOT NULL, UNIQUE (namespace, type));
  CREATE TABLE resources (
    kind INTEGER NOT NULL, id BLOB NOT NULL, value BLOB NOT NULL, UNIQUE (kind, id));
`;

/** The hash is truncated to this many bytes: enough to avoid collisions, with a small index. */
const HASH_SIZE = 20;

/** The salted hash that replaces a resource's ID in its row. */
export function recordKey(id: string, salt: Uint8Array): Uint8Array {
  return createHash("sha256").update(id).update(salt).digest().subarray(0, HASH_SIZE);
}
