// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a client change what it has read without undoing the changes of others. A version is an
 * encrypted copy of what was read, so it covers the secrets that the client never saw.
 *
 * @module
 */

import type { ValueMap } from "../../../lib/lang/template/values.ts";
import { mergeEdits } from "../../destiny/input/concurrent.ts";
import { fromJson, mapOf, toJson } from "../../destiny/value.ts";
import type { Seal } from "../ledger/seal.ts";
import { problem } from "../problem.ts";

/** A version is padded to a multiple of this, so that it does not tell the length of a secret. */
const BLOCK_LENGTH = 256;

/** `owner` names the object, to which alone the version applies. */
export function versionOf(seal: Seal, owner: string, value: ValueMap): string {
  const text = JSON.stringify(toJson(value));
  return seal.close(
    `${owner} version`,
    text.padEnd(Math.ceil(text.length / BLOCK_LENGTH) * BLOCK_LENGTH),
  );
}

function openVersion(seal: Seal, owner: string, version: string): ValueMap {
  try {
    return mapOf(fromJson(seal.openJson(`${owner} version`, version)));
  } catch {
    throw problem("edit-conflict", "The version is not valid for this object: load it again");
  }
}

/**
 * Makes an edit to the `version` that the client has read, and adds what has changed since. Without
 * a version, it edits the current value.
 *
 * @throws if the same value was changed meanwhile.
 */
export function editVersion(
  seal: Seal,
  owner: string,
  { version, current }: { readonly version: string | undefined; readonly current: ValueMap },
  edit: (opened: ValueMap) => ValueMap,
): ValueMap {
  if (version === undefined) return edit(current);
  const opened = openVersion(seal, owner, version);
  const { value, conflicts } = mergeEdits(opened, edit(opened), current);
  if (conflicts.length === 0) return value;
  const fields = conflicts.map((path) => `"${path}"`).join(", ");
  throw problem(
    "edit-conflict",
    `Another user changed ${fields} while you were editing. Discard your changes, and edit again.`,
  );
}
