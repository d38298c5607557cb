// SPDX-License-Identifier: AGPL-3.0-or-later

/** The value of a lock says who has set it, and why. A skip is a lock with a prefix of its own. @module */

import { oneLine } from "../../lib/base/words.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../labels.ts";

const PREFIX = "skipped";
const MAX_NOTE_LENGTH = 500;

/** The value of the lock annotation. */
export function skipNoteOf(author: string, reason: string): string {
  return `${PREFIX}${author && ` by ${author}`}${reason && `: ${reason}`}`;
}

/** The note of a skipped MachineSetNode; `undefined` without a lock, and for any other lock. */
export function findSkipNote(node: Metadata | undefined): string | undefined {
  const value = node?.annotations[ANNOTATION_MACHINE_LOCKED];
  return value?.startsWith(PREFIX) ? oneLine(value) : undefined;
}

/** The value of a lock that is no skip; empty without an author and a reason. */
export function lockNoteOf(author: string, reason: string): string {
  return (author || reason) && `locked${author && ` by ${author}`}${reason && `: ${reason}`}`;
}

/** The note of a lock or a skip. Any other value, which another tool may have written, is left out. */
export function findLockNote(value: string | undefined): string | undefined {
  return value && /^(?:locked|skipped)(?:$| by |: )/.test(value)
    ? oneLine(value.slice(0, MAX_NOTE_LENGTH))
    : undefined;
}

/** The stored value of a lock that names its author or reason, and is no skip. */
export function findAuthoredLock(key: string, { annotations }: Metadata): string | undefined {
  return annotations[key]?.startsWith("locked") ? annotations[key] : undefined;
}

/** A lock without a value keeps the author and reason of the stored lock. It replaces a skip. */
export function keepingLockNote(
  key: string,
  annotations: Metadata["annotations"],
  stored: Metadata,
): Metadata["annotations"] {
  const note = findAuthoredLock(key, stored);
  return annotations[key] === "" && note ? { ...annotations, [key]: note } : annotations;
}

/** Such as "locked by alice: audit", or "locked (skipped by alice)". */
export function describeLock(note = ""): string {
  return note.startsWith("locked") ? note : `locked${note && ` (${note})`}`;
}
