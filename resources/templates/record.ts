// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Tells what a template manages from what users and the server added.
 *
 * Most patches, manifests and health checks show their origin in their ID, also if `omnictl`
 * created them. The ClusterTemplateRecord lists the rest. A template that needs no entry has none.
 *
 * @module
 */

import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { draftOf, newMetadata } from "../../lib/cosi/typed.ts";
import { ClusterTemplateRecord } from "../cluster/handover.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import { ANNOTATION_FROM_TEMPLATE } from "../labels.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { type Existing, keyOf, ofType } from "./existing.ts";
import { hasGeneratedId, RESERVED_PREFIX } from "./ids.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";

/** A resource of a template, and the server's annotations that the template sets on it. */
export interface RecordEntry {
  readonly type: string;
  readonly id: string;
  readonly annotations: readonly string[];
}

/** Entries by the key of their resource. */
export type TemplateRecord = ReadonlyMap<string, RecordEntry>;

/** The types of which a cluster can have resources besides those of its template. */
const SHARED_TYPES: readonly string[] = [
  ClusterConfigVersionContract.type,
  ConfigPatch.type,
  ExtensionsConfiguration.type,
  KubernetesHealthCheck.type,
  KubernetesManifestGroup.type,
];

/** Whether an annotation is a setting or the state of the server, such as a lock. */
export function isServerAnnotation(key: string): boolean {
  return key.startsWith(RESERVED_PREFIX) || key.startsWith("batuta.altlinux.org/");
}

function needsEntry(metadata: Metadata): boolean {
  return SHARED_TYPES.includes(metadata.type) && !hasGeneratedId(metadata);
}

/** Whether a resource of the cluster was created apart from its template. */
export function isHandMade(metadata: Metadata, record: TemplateRecord): boolean {
  return needsEntry(metadata) && !record.has(keyOf(metadata));
}

/** Combines entries. The annotations of one resource add up. */
export function recordOf(entries: Iterable<RecordEntry>): TemplateRecord {
  const record = new Map<string, RecordEntry>();
  for (const { type, id, annotations } of entries) {
    const key = keyOf({ type, id });
    const all = new Set([...record.get(key)?.annotations ?? [], ...annotations]);
    record.set(key, { type, id, annotations: [...all].sort() });
  }
  return new Map([...record].sort(([a], [b]) => a < b ? -1 : 1));
}

/** The entries that the resources of a template need. */
export function entriesOf(resources: readonly ResourceDraft[]): RecordEntry[] {
  return resources.flatMap(({ metadata }) => {
    const annotations = Object.keys(metadata.annotations)
      .filter((key) => isServerAnnotation(key) && key !== ANNOTATION_FROM_TEMPLATE);
    const { type, id } = metadata;
    return annotations.length > 0 || needsEntry(metadata) ? [{ type, id, annotations }] : [];
  });
}

/** The record of the last sync. */
export function storedRecord(existing: Existing): TemplateRecord {
  return recordOf(ofType(existing, ClusterTemplateRecord)[0]?.spec.entries ?? []);
}

/** The resource that stores a record. */
export function recordDraft(cluster: string, record: TemplateRecord): ResourceDraft {
  const entries = [...record.values()].map((entry) => ({
    ...entry,
    annotations: [...entry.annotations],
  }));
  const metadata = newMetadata(ClusterTemplateRecord, cluster);
  return draftOf(ClusterTemplateRecord, metadata, { spec: { entries } });
}
