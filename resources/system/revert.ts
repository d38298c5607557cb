// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides what the revert of a change from the history writes. @module */

import type { Metadata } from "../../cosi/resource.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";
import {
  ANNOTATION_CLUSTER_LOCK_GUARD,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
} from "../labels.ts";

const LOCK_KEYS = [
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCK_GUARD,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
];

/** The annotations to restore. A cluster keeps its current lock, unless the change set or removed it. */
export function annotationsBefore(
  { before, after }: PastChange,
  stored: Pick<Metadata, "annotations"> | undefined,
): Record<string, string> {
  const annotations = before?.annotations ?? {};
  const [was, became] = [before, after].map((content) =>
    ANNOTATION_CLUSTER_LOCKED in (content?.annotations ?? {})
  );
  if (stored === undefined || was !== became) return annotations;
  return Object.fromEntries([
    ...Object.entries(annotations).filter(([key]) => !LOCK_KEYS.includes(key)),
    ...Object.entries(stored.annotations).filter(([key]) => LOCK_KEYS.includes(key)),
  ]);
}
