// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides whether a stored resource says the same as a template's. An adoption, `apply` or another
 * client may write in a form that a template never has, and that is no difference.
 *
 * @module
 */

import { create, equals, type Message } from "@bufbuild/protobuf";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { sameRecord } from "../../lib/cosi/state/same_record.ts";
import {
  type ClusterSpec,
  ClusterSpec_FeaturesSchema,
  type MachineSetSpec,
  MachineSetSpec_MachineAllocationSchema,
} from "../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../cluster/cluster.ts";
import { MachineSet } from "../cluster/machine_set.ts";
import {
  ANNOTATION_FROM_TEMPLATE,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE,
} from "../labels.ts";
import { machineOfPatch, type StoredResource, typeOf } from "./existing.ts";
import { NAME_ANNOTATION, RESERVED_PREFIX, targetOf } from "./ids.ts";
import type { Pairs } from "./model.ts";

function normalCluster(
  { features, backupConfiguration: backups, ...rest }: ClusterSpec,
): ClusterSpec {
  const isScheduled = backups?.enabled && (backups.interval?.seconds || backups.interval?.nanos);
  return {
    ...rest,
    features: features ?? create(ClusterSpec_FeaturesSchema),
    ...isScheduled ? { backupConfiguration: backups } : {},
  };
}

/** Control planes are always updated and deleted one at a time, so a template has no such fields. */
function normalSet(spec: MachineSetSpec, { labels }: Metadata): MachineSetSpec {
  const allocation = spec.machineAllocation ?? spec.machineClass;
  const configOf = (config: MachineSetSpec["updateStrategyConfig"]) => config?.rolling && config;
  const { name = "", machineCount = 0, allocationType = 0 } = allocation ?? {};
  const isControlPlane = LABEL_CONTROL_PLANE_ROLE in labels;
  return create(MachineSet.schema, {
    bootstrapSpec: spec.bootstrapSpec,
    machineAllocation: allocation &&
      create(MachineSetSpec_MachineAllocationSchema, { name, machineCount, allocationType }),
    upgradeStrategy: spec.upgradeStrategy,
    upgradeStrategyConfig: configOf(spec.upgradeStrategyConfig),
    ...!isControlPlane && {
      updateStrategy: spec.updateStrategy,
      updateStrategyConfig: configOf(spec.updateStrategyConfig),
      deleteStrategy: spec.deleteStrategy,
      deleteStrategyConfig: configOf(spec.deleteStrategyConfig),
    },
  });
}

/** Whether two specs of a resource have the same effect. */
export function isSameSpec(metadata: Metadata, a: Message, b: Message): boolean {
  const normal = (spec: Message): Message =>
    metadata.type === Cluster.type
      ? normalCluster(spec as ClusterSpec)
      : metadata.type === MachineSet.type
      ? normalSet(spec as MachineSetSpec, metadata)
      : spec;
  return equals(typeOf(metadata).schema, normal(a), normal(b));
}

/** Of the reserved labels, only those that select the scope count. */
function labelsOf({ labels }: Metadata): Pairs {
  const counted = Object.entries(labels).filter(([key]) =>
    !key.startsWith(RESERVED_PREFIX) || key === LABEL_CLUSTER || key === LABEL_MACHINE
  );
  return { ...Object.fromEntries(counted), [RESERVED_PREFIX]: targetOf(labels) };
}

/**
 * Gives a machine's own patch the scope of the template's patch for that machine. A sync then leaves
 * an equal patch alone, and moves a changed patch into the cluster.
 */
export function asInCluster(
  stored: StoredResource | undefined,
  { labels: wanted }: Metadata,
): StoredResource | undefined {
  const machine = stored && machineOfPatch(stored.metadata);
  if (!stored || machine === undefined || machine !== wanted[LABEL_CLUSTER_MACHINE]) return stored;
  const { [LABEL_MACHINE]: _, ...labels } = stored.metadata.labels;
  const scope = Object.entries(wanted).filter(([key]) => key.startsWith(RESERVED_PREFIX));
  const metadata = { ...stored.metadata, labels: { ...labels, ...Object.fromEntries(scope) } };
  return { ...stored, metadata };
}

/** The mark of a template is written with the cluster's next change. */
function annotationsOf({ type, annotations }: Metadata): Pairs {
  return Object.fromEntries(
    Object.entries(annotations).filter(([key, value]) =>
      !(key === NAME_ANNOTATION && value === "" ||
        key === ANNOTATION_FROM_TEMPLATE && type === Cluster.type)
    ),
  );
}

/** Whether the labels and annotations of two versions of a resource have the same effect. */
export function isSameMetadata(a: Metadata, b: Metadata): boolean {
  return sameRecord(labelsOf(a), labelsOf(b)) && sameRecord(annotationsOf(a), annotationsOf(b));
}
