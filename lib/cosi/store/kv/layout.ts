// SPDX-License-Identifier: AGPL-3.0-or-later

/** The key layout of the state in Deno KV. @module */

import { createHash } from "node:crypto";
import type { Ref } from "../../resource.ts";

/** Followed by namespace, type, the hash of the ID and the number of a record's part. */
export const RESOURCES = ["batuta", "resource"];
/** Followed by namespace and type; holds the kind's revision and count. */
export const KINDS = ["batuta", "kind"];
/** Written by each commit, so that its versionstamp shows another writer. */
export const REVISION = ["batuta", "meta", "revision"];
/** The epochs against which bookmarks are validated. */
export const EPOCHS = ["batuta", "meta", "epochs"];
/** One byte: see `../format.ts`. */
export const FORMAT_KEY = ["batuta", "meta", "format"];
/** An encrypted record that distinguishes a wrong key from corruption. */
export const CHECK = ["batuta", "meta", "key-check"];

/** The key of a resource's parts without their number. */
export function recordKey({ namespace, type, id }: Ref): string[] {
  return [...RESOURCES, namespace, type, createHash("sha256").update(id).digest("hex")];
}
