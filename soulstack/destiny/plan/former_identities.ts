// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Migrates the journal entries of 0.7.0 and earlier, which hashed a subject with every text masked
 * that equals a secret. A hash cannot be reversed, so a run computes both hashes of its own subjects,
 * and replaces the former ones. No present hash equals a masked one, so newer entries stay as they are.
 *
 * @module
 */

import { idOf, type JournalEntry, type OpenEntries } from "./journal_entry.ts";
import { Subjects } from "./subjects.ts";
import type { View } from "./view.ts";

const HASH = /\b[\da-f]{10}\b/g;

export function migrateEntries(view: View, journal: OpenEntries): OpenEntries {
  // Without secrets nothing was masked.
  if (view.plan.secrets.texts.size === 0) return journal;
  const [former, present] = [new Subjects(view, true), new Subjects(view)];
  const migrateAll = (owner: string, entries: readonly JournalEntry[]): JournalEntry[] => {
    const hashes = new Map<string, string>();
    for (const leaf of entries.length > 0 ? view.plan.leaves : []) {
      for (const [label, old] of former.of(leaf, owner)) {
        const now = present.of(leaf, owner).get(label) ?? old;
        for (const key of ["generic", "base", "hash"] as const) {
          hashes.set(old[key] ?? old.hash, now[key] ?? now.hash);
        }
      }
    }
    return entries.map((entry) => {
      const text = JSON.stringify(entry);
      const migrated = text.replace(HASH, (hash) => hashes.get(hash) ?? hash);
      return migrated === text ? entry : { ...JSON.parse(migrated), id: idOf(entry) };
    });
  };
  return new Map([...journal].map(([owner, entries]) => [owner, migrateAll(owner, entries)]));
}
