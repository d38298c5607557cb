// SPDX-License-Identifier: AGPL-3.0-or-later

/** A skipped machine has a lock whose value says who has skipped it, and why. @module */

import { oneLine } from "../../lib/base/words.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { ANNOTATION_MACHINE_LOCKED } from "../labels.ts";

const PREFIX = "skipped";

/** The value of the lock annotation. */
export function skipNoteOf(author: string, reason: string): string {
  return `${PREFIX}${author && ` by ${author}`}${reason && `: ${reason}`}`;
}

/** The note of a skipped MachineSetNode; `undefined` without a lock, and for any other lock. */
export function findSkipNote(node: Metadata | undefined): string | undefined {
  const value = node?.annotations[ANNOTATION_MACHINE_LOCKED];
  return value?.startsWith(PREFIX) ? oneLine(value) : undefined;
}
