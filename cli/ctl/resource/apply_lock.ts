// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides whether `batuta ctl apply` keeps or removes the lock of a cluster. @module */

import { sh } from "../../../lib/base/shell.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import {
  ANNOTATION_CLUSTER_LOCK_GUARD as GUARD,
  ANNOTATION_CLUSTER_LOCKED as LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY as BY_APPLY,
} from "../../../resources/labels.ts";
import { keepingLockNote } from "../../../resources/maintenance/skips.ts";
import type { DocumentDraft } from "../../../resources/text/document.ts";

/**
 * Returns the annotations to write to a Cluster. A file in Git usually lacks the lock, so its absence
 * unlocks only if a file also set the lock, or if it was removed from an export of the stored version.
 */
export function annotationsWithLock(
  { metadata: { id, annotations }, exportedVersion }: DocumentDraft,
  stored: Metadata | undefined,
): Readonly<Record<string, string>> {
  const { [GUARD]: _guard, [BY_APPLY]: _origin, ...written } = annotations;
  if (stored === undefined || !(LOCKED in stored.annotations)) {
    return LOCKED in written ? { ...written, [BY_APPLY]: "" } : written;
  }
  const withStored = (...keys: string[]) => ({
    ...written,
    ...Object.fromEntries(Object.entries(stored.annotations).filter(([key]) => keys.includes(key))),
  });
  if (LOCKED in written) return keepingLockNote(LOCKED, withStored(GUARD, BY_APPLY), stored);
  if (BY_APPLY in stored.annotations || exportedVersion === stored.version) {
    console.error(`batuta: the file has no lock annotation, so it unlocks cluster "${id}"`);
    return withStored(GUARD);
  }
  console.error(
    `batuta: cluster "${id}" stays locked; to unlock it, run "${sh`batuta ctl cluster unlock ${id}`}"`,
  );
  return withStored(GUARD, LOCKED);
}
