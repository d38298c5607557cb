// SPDX-License-Identifier: AGPL-3.0-or-later

/** Combines a resource of a template with the parts of the stored one that a sync keeps. @module */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { Cluster } from "../cluster/cluster.ts";
import { sizeOwnerOf, versionOwnerOf } from "../cluster/field_owner.ts";
import { MachineSet } from "../cluster/machine_set.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
  LABEL_SYSTEM_PATCH,
} from "../labels.ts";
import { keepingLockNote } from "../maintenance/skips.ts";
import { isNewerPatch, leavesPatchesToChannel } from "../release/channel.ts";
import { isSameMetadata, isSameSpec } from "./equivalence.ts";
import { keyOf, type StoredResource, typeOf } from "./existing.ts";
import { RESERVED_PREFIX } from "./ids.ts";
import type { Pairs } from "./model.ts";
import { isServerAnnotation, type TemplateRecord } from "./record.ts";
import type { RenderedResource } from "./render.ts";

/** The reserved labels that follow from the structure of a template. */
const SCOPE_LABELS = [
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
  LABEL_SYSTEM_PATCH,
];

/** The pairs whose key passes a test. */
export function pick(pairs: Pairs, isKept: (key: string) => boolean): Pairs {
  return Object.fromEntries(Object.entries(pairs).filter(([key]) => isKept(key)));
}

/**
 * The labels and annotations of a template's resource, plus the server's labels and annotations
 * that something other than the template set on the stored resource.
 */
export function mergeMetadata(
  { metadata, clears = [] }: RenderedResource,
  stored: Metadata,
  record: TemplateRecord,
): Pick<Metadata, "labels" | "annotations"> {
  const dropped = [...clears, ...record.get(keyOf(stored))?.annotations ?? []];
  return {
    labels: {
      ...pick(
        stored.labels,
        (key) => key.startsWith(RESERVED_PREFIX) && !SCOPE_LABELS.includes(key),
      ),
      ...metadata.labels,
    },
    annotations: {
      ...pick(stored.annotations, (key) => isServerAnnotation(key) && !dropped.includes(key)),
      ...keepingLockNote(
        stored.type === Cluster.type ? ANNOTATION_CLUSTER_LOCKED : ANNOTATION_MACHINE_LOCKED,
        metadata.annotations,
        stored,
      ),
    },
  };
}

/** The size of an autoscaled set belongs to the autoscaler. */
function withAutoscaledSize(wanted: Uint8Array, stored: Uint8Array, metadata: Metadata) {
  const spec = fromBinary(MachineSet.schema, wanted);
  const before = fromBinary(MachineSet.schema, stored);
  const current = before.machineAllocation ?? before.machineClass;
  if (
    spec.machineAllocation === undefined ||
    sizeOwnerOf({ metadata, spec })?.kind !== "autoscaler" ||
    current?.allocationType !== spec.machineAllocation.allocationType
  ) return wanted;
  spec.machineAllocation.machineCount = current.machineCount;
  return toBinary(MachineSet.schema, spec);
}

/** The patch versions of a cluster that follows a release channel belong to the channel. */
function withChannelVersions(wanted: Uint8Array, stored: Uint8Array, metadata: Metadata) {
  if (versionOwnerOf(metadata)?.kind !== "release channel") return wanted;
  const spec = fromBinary(Cluster.schema, wanted);
  const before = fromBinary(Cluster.schema, stored);
  for (const field of ["talosVersion", "kubernetesVersion"] as const) {
    if (isNewerPatch(before[field], spec[field])) spec[field] = before[field];
  }
  return toBinary(Cluster.schema, spec);
}

/** The update that a stored resource needs; `undefined` if it matches the template. */
export function updateOf(
  wanted: RenderedResource,
  stored: StoredResource,
  record: TemplateRecord,
  pinsVersions: boolean,
): ResourceDraft | undefined {
  const metadata = { ...stored.metadata, ...mergeMetadata(wanted, stored.metadata, record) };
  const protoSpec = metadata.type === MachineSet.type
    ? withAutoscaledSize(wanted.protoSpec, stored.protoSpec, metadata)
    : metadata.type === Cluster.type && (!pinsVersions || leavesPatchesToChannel(metadata))
    ? withChannelVersions(wanted.protoSpec, stored.protoSpec, metadata)
    : wanted.protoSpec;
  if (!isSameSpec(metadata, stored.spec, fromBinary(typeOf(metadata).schema, protoSpec))) {
    return { metadata, protoSpec, yamlSpec: "" };
  }
  const isSame = isSameMetadata(metadata, stored.metadata);
  // Equal content keeps its bytes, which may be compressed.
  return isSame ? undefined : { metadata, protoSpec: stored.protoSpec, yamlSpec: "" };
}
