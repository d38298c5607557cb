// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Migrates the journal entries of 0.7.0 and earlier, which hashed a subject with every text masked
 * that equals a secret. A hash cannot be reversed, so a run computes both hashes of its own subjects,
 * and replaces the former ones. No present hash equals a masked one, so newer entries stay as they are.
 *
 * @module
 */

import { memoize } from "../memoize.ts";
import { idOf, type JournalEntry } from "./journal_entry.ts";
import { Subjects } from "./subjects.ts";
import type { View } from "./view.ts";

const HASH = /\b[\da-f]{10}\b/g;

export function createEntryMigration(
  view: View,
): (owner: string, entry: JournalEntry) => JournalEntry {
  const [former, present] = [new Subjects(view, true), new Subjects(view)];
  const hashesOn = memoize(1, (owner) => {
    const hashes = new Map<string, string>();
    for (const leaf of view.plan.leaves) {
      for (const [label, old] of former.of(leaf, owner)) {
        const now = present.of(leaf, owner).get(label) ?? old;
        for (const key of ["generic", "base", "hash"] as const) {
          hashes.set(old[key] ?? old.hash, now[key] ?? now.hash);
        }
      }
    }
    return hashes;
  });
  return (owner, entry) => {
    // Only a masked subject or trigger has another hash now.
    if (view.plan.secrets.texts.size === 0) return entry;
    const [text, hashes] = [JSON.stringify(entry), hashesOn(owner)];
    const migrated = text.replace(HASH, (hash) => hashes.get(hash) ?? hash);
    return migrated === text ? entry : { ...JSON.parse(migrated), id: idOf(entry) };
  };
}
