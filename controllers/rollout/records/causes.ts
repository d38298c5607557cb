// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the write that has started a rollout, and its author, in the change history. @module */

import { create, fromBinary } from "@bufbuild/protobuf";
import {
  instantMs,
  type Metadata,
  type ResourceType,
  writtenMs,
} from "../../../lib/cosi/resource.ts";
import {
  type RolloutCause,
  RolloutCauseSchema,
  RolloutChange_Kind as Kind,
  type RolloutSpec,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { ConfigSecret } from "../../../resources/config/config_secret.ts";
import { managerOf } from "../../../resources/git_sources/managed.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { RotateKubernetesCA, RotateTalosCA } from "../../../resources/rotation/rotation.ts";
import { ClusterSite } from "../../../resources/site/site.ts";
import { ExtensionsConfiguration } from "../../../resources/talos/extensions.ts";
import { KernelArgs } from "../../../resources/talos/kernel_args.ts";

/** A write is in the history, and in the records of its machines, within this time. */
const RECORDING_MS = 5_000;
/** A new image also waits for the image factory. */
const SCHEMATIC_MS = 60_000;

/**
 * The cause of a new rollout.
 *
 * @param history Newest first.
 * @param patch The patch that is rolled out, if it exists.
 */
export function findCause(
  rollout: RolloutSpec,
  cluster: string,
  history: readonly PastChange[],
  patch: Metadata | undefined,
): RolloutCause | undefined {
  const past = history.find((each) => isCause(each, rollout, cluster));
  if (rollout.change?.kind !== Kind.PATCH) return past && causeOfChange(past);
  if (patch?.phase === "running") {
    const isLastWrite = past?.after !== undefined &&
      Math.abs(past.timeMs - writtenMs(patch)) < RECORDING_MS;
    return isLastWrite ? causeOfChange(past) : causeOfWrite(patch);
  }
  return past?.verb === "deleted" ? causeOfChange(past) : undefined;
}

function isCause(past: PastChange, { change, started }: RolloutSpec, cluster: string): boolean {
  const { kind = Kind.CONFIG, subject, revision } = change ?? {};
  const isOf = (...types: ResourceType[]): boolean =>
    past.cluster === cluster && types.some(({ type }) => type === past.type);
  const distanceMs = Math.abs(instantMs(started) - past.timeMs);
  const setsVersion = (field: "talosVersion" | "kubernetesVersion"): boolean => {
    const [from, to] = [past.before, past.after].map((content) =>
      content && fromBinary(Cluster.schema, content.protoSpec)[field]
    );
    return from !== undefined && from !== revision && to === revision;
  };
  switch (kind) {
    case Kind.PATCH:
      return past.type === ConfigPatch.type && past.id === subject;
    case Kind.SECRET:
      return isOf(ConfigSecret) && past.id === subject;
    case Kind.TALOS:
      return isOf(Cluster) && setsVersion("talosVersion");
    case Kind.KUBERNETES:
      return isOf(Cluster) && setsVersion("kubernetesVersion");
    case Kind.ROTATION:
      return isOf(revision === "Talos" ? RotateTalosCA : RotateKubernetesCA);
    case Kind.REBOOT:
      return isOf(DisruptionRequest) && past.after !== undefined &&
        fromBinary(DisruptionRequest.schema, past.after.protoSpec).purpose ===
          DisruptionPurpose.REBOOT;
    case Kind.IMAGE:
      return isOf(ExtensionsConfiguration, KernelArgs) && distanceMs < SCHEMATIC_MS;
    case Kind.SETTINGS:
    case Kind.CONFIG:
      return isOf(Cluster, MachineSet, ClusterSite) && distanceMs < RECORDING_MS;
  }
}

function causeOfChange(change: PastChange): RolloutCause {
  const { type, id, verb, number, actor: author, timeMs, cluster, before, after = before } = change;
  const { annotations = {} } = after ?? {};
  const own = { name: annotations.name || id, manager: managerOf({ annotations }) ?? "" };
  return create(RolloutCauseSchema, { type, id, verb, number, author, timeMs, cluster, ...own });
}

/** The last write of a resource that the history does not have. */
function causeOfWrite(metadata: Metadata): RolloutCause {
  const { type, id, labels, annotations, created } = metadata;
  const timeMs = writtenMs(metadata);
  return create(RolloutCauseSchema, {
    type,
    id,
    name: annotations.name || id,
    verb: timeMs === writtenMs({ ...metadata, updated: created }) ? "created" : "updated",
    timeMs,
    manager: managerOf(metadata) ?? "",
    cluster: labels[LABEL_CLUSTER] ?? "",
  });
}
