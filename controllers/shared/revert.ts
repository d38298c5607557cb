// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides what the revert of a change from the history writes. @module */

import type { Metadata, ResourceType } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { hasContent, newMetadata } from "../../lib/cosi/typed.ts";
import type { PastChange } from "../../proto/gen/batuta/history_pb.ts";
import {
  ANNOTATION_CLUSTER_LOCK_GUARD,
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_CLUSTER_LOCKED_BY_APPLY,
} from "../../resources/labels.ts";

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

/** Whether a resource is as one side of a change shows it. One that is being deleted counts as gone. */
export function isAs(
  type: ResourceType,
  resource: ResourceDraft | undefined,
  content: PastChange["before"],
): boolean {
  const stored = resource?.metadata.phase === "running" ? resource : undefined;
  if (stored === undefined || content === undefined) return stored === content;
  const { labels, annotations, protoSpec } = content;
  const past = new RawResource({ ...stored.metadata, labels, annotations }, protoSpec);
  return hasContent(type, past, stored);
}

/** The write that undoes a change. An update is conditional on the version of `stored`. */
export function revertOf(type: ResourceType, change: PastChange, stored: Metadata | undefined) {
  const { labels = {}, protoSpec = new Uint8Array() } = change.before ?? {};
  const annotations = annotationsBefore(change, stored);
  const metadata = { ...stored ?? newMetadata(type, change.id), labels, annotations };
  const verb = change.before === undefined ? "delete" : stored === undefined ? "create" : "update";
  return { verb, resource: { metadata, protoSpec, yamlSpec: "" } } as const;
}
