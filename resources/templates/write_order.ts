// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The order in which the changes of one request are written. Controllers act between two writes,
 * and the server may crash there, so a change follows every change that guards or configures it.
 *
 * There are two exceptions. A cluster's lock refuses moves, removals and CA rotations, so the
 * client must list it after them. A machine set whose size changes is written after the patches,
 * and so is its update strategy.
 *
 * @module
 */

import { type DescMessage, fromBinary, type MessageShape } from "@bufbuild/protobuf";
import { isSameBytes } from "../../lib/base/bytes.ts";
import type { Ref, ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import { EtcdBackupS3Config } from "../backup/backup_store.ts";
import { Cluster } from "../cluster/cluster.ts";
import { DeferredChangeSet } from "../cluster/deferred_changes.ts";
import { ClusterTemplateRecord } from "../cluster/handover.ts";
import { MachineSet, MachineSetNode, NodeForceDestroyRequest } from "../cluster/machine_set.ts";
import { isMove } from "../cluster/node_move_rules.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { ConfigSecret } from "../config/config_secret.ts";
import { KubernetesHealthCheck } from "../kubernetes/health_check.ts";
import { KubernetesRelease } from "../kubernetes/kubernetes_release.ts";
import { KubernetesManifestGroup } from "../kubernetes/manifests.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  ANNOTATION_MACHINE_LOCKED,
  ANNOTATION_REPLACE,
  LABEL_CLUSTER,
  LABEL_CLUSTER_MACHINE,
  LABEL_MACHINE,
  LABEL_MACHINE_SET,
} from "../labels.ts";
import { MachineInstallDiskConfig } from "../machine/installation.ts";
import { MachineClass, MachineLabel } from "../machine/machine.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
  GlobalPause,
} from "../maintenance/cluster_maintenance.ts";
import { NotificationSilence } from "../notifications/notifications.ts";
import { InfraProvider } from "../provider/infra_provider.ts";
import { RiskAcknowledgement } from "../risk/risk.ts";
import { hasChanged } from "../rules.ts";
import { ClusterSite } from "../site/site.ts";
import { ExtensionsConfiguration } from "../talos/extensions.ts";
import { KernelArgs } from "../talos/kernel_args.ts";
import { keyOf } from "./existing.ts";
import { recordDraft, recordOf } from "./record.ts";
import { InfraMachineConfig } from "../provider/infra_machine.ts";
import { DisruptionRequest } from "../maintenance/disruption.ts";
import { RotateKubernetesCA, RotateTalosCA } from "../rotation/rotation.ts";
import { TalosRelease } from "../talos/talos_release.ts";
import { ClusterConfigVersionContract } from "../cluster/contract.ts";

const STAGES = [
  // These three change no machine, and later changes refer to them.
  "server",
  "new cluster",
  "prerequisite",
  "guard",
  "configuration",
  "version",
  "machine selection",
  "move",
  "membership",
  "guard removal",
  "other",
] as const;

type Stage = typeof STAGES[number];

/** A write, or without a draft a deletion. */
export interface PendingChange {
  readonly ref: Ref;
  readonly draft: ResourceDraft | undefined;
}

type StageOfWrite = (draft: ResourceDraft, stored: ResourceDraft | undefined) => Stage;

/** A malformed spec reads as empty here. Validation refuses it. */
function specsOf<S extends DescMessage>(
  { schema }: { readonly schema: S },
  ...drafts: readonly (ResourceDraft | undefined)[]
): (MessageShape<S> | undefined)[] {
  return drafts.map((draft) => {
    try {
      return draft && fromBinary(schema, draft.protoSpec);
    } catch {
      return undefined;
    }
  });
}

function has(key: string, { metadata }: ResourceDraft): boolean {
  return Object.hasOwn(metadata.annotations, key);
}

const stageOfCluster: StageOfWrite = (draft, stored) => {
  if (stored === undefined) return "new cluster";
  if (has(ANNOTATION_CLUSTER_LOCKED, draft)) return "guard";
  if (has(ANNOTATION_CLUSTER_LOCKED, stored)) return "guard removal";
  const [next, now] = specsOf(Cluster, draft, stored)
    .map((spec) => [spec?.talosVersion, spec?.kubernetesVersion]);
  return hasChanged(now, next) ? "version" : "guard";
};

const stageOfSet: StageOfWrite = (draft, stored) => {
  const [next, now] = specsOf(MachineSet, draft, stored)
    .map((spec) => spec?.machineAllocation ?? spec?.machineClass);
  if (stored !== undefined && !hasChanged(now, next)) return "guard";
  return next === undefined ? "prerequisite" : "membership";
};

const stageOfNode: StageOfWrite = (draft, stored) => {
  if (isMove(stored?.metadata, draft.metadata)) return "move";
  if (stored?.metadata.phase !== "running") return "membership";
  const [next, now] = [draft, stored].map((each) => each.metadata.annotations[ANNOTATION_REPLACE]);
  if (next !== now) return "membership";
  const unlocks = has(ANNOTATION_MACHINE_LOCKED, stored) && !has(ANNOTATION_MACHINE_LOCKED, draft);
  return unlocks ? "guard removal" : "guard";
};

const stageOfMaintenance: StageOfWrite = (draft, stored) => {
  const [next, now] = specsOf(ClusterMaintenance, draft, stored);
  return now?.pause !== undefined && next?.pause === undefined ? "guard removal" : "guard";
};

/** A template's record gains entries first and loses them last, so an interrupted sync loses none. */
const stageOfRecord: StageOfWrite = (draft, stored) => {
  const entries = specsOf(ClusterTemplateRecord, draft, stored).flatMap((spec) =>
    spec?.entries ?? []
  );
  const union = recordDraft(draft.metadata.id, recordOf(entries));
  return isSameBytes(union.protoSpec, draft.protoSpec) ? "prerequisite" : "other";
};

/** A cordon keeps a provider from wiping all disks of a machine that leaves. */
const stageOfStaticMachine: StageOfWrite = (draft) =>
  specsOf(InfraMachineConfig, draft)[0]?.cordoned ? "guard" : "other";

type Row = readonly [type: ResourceType, write: Stage | StageOfWrite, deletion: Stage];

const ROWS: readonly Row[] = [
  [EtcdBackupS3Config, "server", "other"],
  [InfraProvider, "server", "other"],
  [TalosRelease, "server", "other"],
  [KubernetesRelease, "server", "other"],
  [Cluster, stageOfCluster, "membership"],
  // Its deletion changes no machine, and lets the Cluster request another contract.
  [ClusterConfigVersionContract, "configuration", "server"],
  [ClusterTemplateRecord, stageOfRecord, "other"],
  [ClusterMaintenance, stageOfMaintenance, "guard removal"],
  [ClusterRolloutControl, "guard", "guard removal"],
  [GlobalPause, "guard", "guard removal"],
  [KubernetesHealthCheck, "guard", "guard removal"],
  [NotificationSilence, "guard", "other"],
  [RiskAcknowledgement, "guard", "guard"],
  [InfraMachineConfig, stageOfStaticMachine, "other"],
  [DisruptionRequest, "other", "guard"],
  [NodeForceDestroyRequest, "other", "guard"],
  [ConfigSecret, (_, stored) => stored ? "configuration" : "prerequisite", "other"],
  [ConfigPatch, "configuration", "configuration"],
  [ClusterSite, "configuration", "configuration"],
  [ExtensionsConfiguration, "configuration", "configuration"],
  [KernelArgs, "configuration", "configuration"],
  [MachineInstallDiskConfig, "configuration", "configuration"],
  [KubernetesManifestGroup, "configuration", "other"],
  [MachineClass, (_, stored) => stored ? "machine selection" : "prerequisite", "other"],
  [MachineLabel, "machine selection", "machine selection"],
  [MachineSet, stageOfSet, "membership"],
  [MachineSetNode, stageOfNode, "membership"],
  // In a later commit than its removals, an interruption could leave machines wiped and not added.
  [DeferredChangeSet, "membership", "other"],
];

const ROW_OF_TYPE = new Map(ROWS.map((row) => [row[0].type, row]));

/** Whether {@linkcode inWriteOrder} reads the stored resources of a type. */
export function isOrderedByDifference(type: string): boolean {
  return typeof ROW_OF_TYPE.get(type)?.[1] === "function";
}

/** The keys of the cluster, the set and the node that a resource configures. */
function targetsOf({ metadata: { id, labels } }: ResourceDraft): string[] {
  return [
    { type: Cluster.type, id: labels[LABEL_CLUSTER] ?? "" },
    { type: MachineSet.type, id: labels[LABEL_MACHINE_SET] ?? "" },
    { type: MachineSetNode.type, id: labels[LABEL_CLUSTER_MACHINE] ?? labels[LABEL_MACHINE] ?? id },
  ].map(keyOf);
}

function stageOf(
  { ref, draft }: PendingChange,
  stored: ResourceDraft | undefined,
  deleted: ReadonlySet<string>,
  newClusters: ReadonlySet<string>,
): Stage {
  // A cluster keeps the contract that it is created with as its lowest.
  if (ref.type === ClusterConfigVersionContract.type && newClusters.has(ref.id)) return "server";
  const [, write = "other", deletion = "other"] = ROW_OF_TYPE.get(ref.type) ?? [];
  if (draft !== undefined) return typeof write === "string" ? write : write(draft, stored);
  // Otherwise a machine that is about to leave would be reconfigured, or installed on another disk.
  const leavesWithTarget = deletion === "configuration" && stored !== undefined &&
    targetsOf(stored).some((key) => deleted.has(key));
  return leavesWithTarget ? "membership" : deletion;
}

/** The cluster whose lock would refuse a change instead of delaying it. */
function findRefusingCluster(
  { ref, draft }: PendingChange,
  stored: ResourceDraft | undefined,
): string | undefined {
  if (ref.type === RotateTalosCA.type || ref.type === RotateKubernetesCA.type) {
    return draft && ref.id;
  }
  if (ref.type !== MachineSet.type && ref.type !== MachineSetNode.type) return undefined;
  const isRefused = draft === undefined || isMove(stored?.metadata, draft.metadata);
  return isRefused ? stored?.metadata.labels[LABEL_CLUSTER] : undefined;
}

/**
 * Versions share the commit of the configuration, so that a machine gets both in one upgrade, and a
 * Cluster's guards are not late. So do moves, because patches may follow a machine to its new set,
 * and with them all memberships, because the old set would otherwise refill.
 */
function commitsOf<T>(stages: readonly T[][]): T[][] {
  const hasMoves = stages[STAGES.indexOf("move")]?.length !== 0;
  const start = STAGES.indexOf("configuration");
  const end = STAGES.indexOf(hasMoves ? "membership" : "version") + 1;
  return [...stages.slice(0, start), stages.slice(start, end).flat(), ...stages.slice(end)]
    .filter((changes) => changes.length > 0);
}

/**
 * Sorts changes into groups, each of which should be one commit. Changes of one resource keep their
 * order. No change passes the re-creation of a deleted resource, because the deletion of a cluster
 * or a set would take that change with it. A cluster's lock passes no change that it would refuse.
 */
export function inWriteOrder<T extends PendingChange>(
  changes: readonly T[],
  findStored: (ref: Ref) => ResourceDraft | undefined,
): T[][] {
  const commits: T[][] = [];
  const earlier = new Map<string, { draft: ResourceDraft | undefined; rank: number }>();
  const deleted = new Set(changes.filter(({ draft }) => !draft).map(({ ref }) => keyOf(ref)));
  const newClusters = new Set(
    changes.filter(({ ref, draft }) => draft && ref.type === Cluster.type && !findStored(ref))
      .map(({ ref }) => ref.id),
  );
  const lockRanks = new Map<string | undefined, number>();
  let stages = STAGES.map((): T[] => []);
  for (const change of changes) {
    const key = keyOf(change.ref);
    const last = earlier.get(key);
    const stored = last ? last.draft : findStored(change.ref);
    let rank = STAGES.indexOf(stageOf(change, stored, deleted, newClusters));
    if (stored && change.draft && has(ANNOTATION_CLUSTER_LOCKED, change.draft)) {
      rank = Math.max(rank, lockRanks.get(change.ref.id) ?? 0);
    }
    if (last !== undefined && last.rank > rank) {
      if (last.draft !== undefined) rank = last.rank;
      else {
        commits.push(...commitsOf(stages));
        stages = STAGES.map(() => []);
        for (const each of earlier.values()) each.rank = 0;
      }
    }
    const cluster = findRefusingCluster(change, stored);
    lockRanks.set(cluster, Math.max(rank, lockRanks.get(cluster) ?? 0));
    stages[rank]?.push(change);
    earlier.set(key, { draft: change.draft, rank });
  }
  return [...commits, ...commitsOf(stages)];
}
