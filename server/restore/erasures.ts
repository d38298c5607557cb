// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Cancels every stored permission to erase a machine, before a controller reads a restored state.
 *
 * The user may have canceled an operation after the backup, or it has ended and the machine has new
 * data. Neither leaves a trace, so even a removal past its point of no return is canceled: its machine
 * is a member again, and the restore check reports how it really runs. Every step can be repeated.
 *
 * A new kind of permission to erase must be canceled here too.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { InfraMachineConfigSpec_AcceptanceStatus as Acceptance } from "../../proto/gen/omni/specs_pb.ts";
import { allocationKey } from "../../controllers/machines/inventory/static_machine.ts";
import { sh } from "../../lib/base/shell.ts";
import type { Metadata, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import { DisruptionPurpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { EtcdRecoveryStatusSpec_Phase as Phase } from "../../proto/gen/batuta/recovery_pb.ts";
import { EtcdRecoveryStatus, isRestoring } from "../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../resources/cluster/machine_set.ts";
import { withoutRemoval } from "../../resources/cluster/node_removal.ts";
import { sizeOf } from "../../resources/cluster/set_allocation.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { GIT_SOURCE_CONTROLLER, GitSource } from "../../resources/git_sources/git_source.ts";
import { GitSourceStatus } from "../../resources/git_sources/git_source_status.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_TAKEN_BY,
  LABEL_CLUSTER,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_READY_TO_USE,
} from "../../resources/labels.ts";
import { Link } from "../../resources/link/link.ts";
import {
  isTaskActive,
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../resources/machine/maintenance_task.ts";
import { ClusterRepairStatus } from "../../resources/maintenance/cluster_repair_status.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { InfraMachine, InfraMachineConfig } from "../../resources/provider/infra_machine.ts";
import {
  MachineRequest,
  MachineRequestSet,
  MachineRequestStatus,
} from "../../resources/provider/machine_request.ts";
import { RiskAcknowledgement } from "../../resources/risk/risk.ts";
import { DeferredChangeSet } from "../../resources/cluster/deferred_changes.ts";
import { recordMissedUpgrade } from "./missed_upgrade.ts";
import type { Difference } from "./newer_versions.ts";
import { hasFixedSize, listSetNodes, removalCommandOf, sizeToKeep, writeSize } from "./set_size.ts";

/** Undoes the deletion of a resource. Controllers derive again what was deleted with it. */
async function undelete(state: StateCore, type: ResourceType, id: string): Promise<void> {
  const stored = peekResource(state, type, id);
  if (stored?.metadata.phase !== "tearingDown") return;
  const metadata: Metadata = { ...stored.metadata, phase: "running" };
  await replaceResource(state, type, { ...stored, metadata }, stored);
}

/** The erasures that a cluster's state asks for. Recording them in this order cancels them. */
export function findErasures(state: StateCore, { id, phase }: Metadata): Difference[] {
  const labels = { [LABEL_CLUSTER]: id };
  const deletion: Difference = {
    text:
      `the deletion of the cluster is canceled: to delete it, run "${sh`batuta ctl cluster delete ${id}`}"`,
    record: () => undelete(state, Cluster, id),
  };
  return [
    ...phase === "running" ? [] : [deletion],
    ...listResources(state, MachineSet, labels).flatMap((set) => findSetErasure(state, set)),
    ...listResources(state, MachineSetNode, labels).flatMap((node) => findRemoval(state, node)),
    ...findEtcdRestore(state, id),
  ];
}

function findSetErasure(state: StateCore, set: Resource<typeof MachineSet>): Difference[] {
  const { id, phase } = set.metadata;
  const count = listSetNodes(state, id).length;
  if (count === 0) return [];
  if (phase !== "running") {
    return [{
      text: `the deletion of machine set ${id} is canceled: delete it again, unless it is to stay`,
      record: async () => {
        await writeSize(state, id, count);
        await undelete(state, MachineSet, id);
      },
    }];
  }
  const size = sizeToKeep(state, set, count);
  if (!hasFixedSize(set) || size === sizeOf(set)) return [];
  return [{
    text: `the size of machine set ${id} is raised from ${sizeOf(set)} to ${size}, so that it ` +
      "keeps all its machines: scale it down again, or update your template",
    record: () => writeSize(state, id, size),
  }];
}

function findRemoval(state: StateCore, node: Resource<typeof MachineSetNode>): Difference[] {
  const { id, annotations } = node.metadata;
  const link = peekResource(state, Link, id);
  const request = link?.metadata.labels[LABEL_MACHINE_REQUEST] ?? "";
  const isLeaving = [
    node,
    link,
    peekResource(state, MachineRequest, request),
    peekResource(state, MachineRequestStatus, request),
  ].some((each) => each?.metadata.phase === "tearingDown");
  if (!isLeaving && !(ANNOTATION_REPLACE in annotations)) return [];
  return [{
    text: `the ${isLeaving ? "removal" : "replacement"} of machine ${id} is canceled: ` +
      `if it is still to leave, run "${removalCommandOf(state, node.metadata)}"`,
    record: () => keepMember(state, node),
  }];
}

async function keepMember(state: StateCore, node: Resource<typeof MachineSetNode>): Promise<void> {
  const { id, labels } = node.metadata;
  for (const type of [Link, ClusterMachine, ClusterMachineIdentity, ClusterMachineConfigStatus]) {
    await undelete(state, type, id);
  }
  const status = peekResource(state, ClusterMachineConfigStatus, id);
  if (status?.spec.removal !== undefined) {
    const spec = { ...status.spec, removal: undefined };
    await replaceResource(state, ClusterMachineConfigStatus, status, { spec });
  }
  await recordMissedUpgrade(state, id);
  const repair = peekResource(state, ClusterRepairStatus, labels[LABEL_CLUSTER] ?? "");
  if (repair?.spec.cases.some(({ machine }) => machine === id)) {
    // An open case would request the replacement again.
    const cases = repair.spec.cases.map((each) =>
      each.machine === id ? { ...each, step: "kept" } : each
    );
    await replaceResource(state, ClusterRepairStatus, repair, { spec: { ...repair.spec, cases } });
  }
  await replaceResource(
    state,
    MachineSetNode,
    { ...node, metadata: withoutRemoval(node.metadata) },
    node,
  );
}

function findEtcdRestore(state: StateCore, cluster: string): Difference[] {
  const status = peekResource(state, EtcdRecoveryStatus, cluster);
  if (status === undefined) return [];
  const { phase, stale } = status.spec;
  const end = (changes: Partial<typeof status.spec>) => () =>
    replaceResource(state, EtcdRecoveryStatus, status, {
      spec: { ...status.spec, stale: [], ...changes },
    });
  if (isRestoring(phase)) {
    return [{
      text: "an unfinished etcd restore is abandoned: if etcd does not run, start it again",
      record: end({ phase: Phase.ABANDONED, reason: "the server was restored from a backup" }),
    }];
  }
  if (stale.length === 0) return [];
  return [{
    text: `the etcd data on ${stale.join(", ")}, which an etcd restore left out, is no longer ` +
      "wiped: remove each of these machines that has not joined etcd again",
    record: end({}),
  }];
}

/** Withdraws the permissions that erase nothing by themselves, or belong to no cluster. */
export async function withdrawPermissions(state: StateCore): Promise<void> {
  const remove = async <T extends ResourceType>(type: T, selects = (_: Resource<T>) => true) => {
    for (const { metadata: { id, owner } } of listResources(state, type).filter(selects)) {
      await removeResource(state, type, id, owner);
    }
  };
  await remove(NodeForceDestroyRequest);
  await remove(RiskAcknowledgement);
  await remove(DeferredChangeSet);
  await remove(DisruptionRequest, ({ spec }) => spec.purpose === DisruptionPurpose.REMOVAL);
  for (const request of listResources(state, DisruptionRequest)) {
    if (request.spec.dataDisks.length === 0) continue;
    await replaceResource(state, DisruptionRequest, request, {
      spec: { ...request.spec, dataDisks: [] },
    });
  }
  await remove(
    MaintenanceTask,
    (task) => isTaskActive(task, peekResource(state, MaintenanceTaskStatus, task.metadata.id)),
  );
  for (const { metadata: { id } } of listResources(state, GitSource)) {
    const stored = peekResource(state, GitSourceStatus, id)?.spec ?? create(GitSourceStatus.schema);
    await putResource(
      state,
      GitSourceStatus,
      { id, spec: { ...stored, isRestored: true } },
      GIT_SOURCE_CONTROLLER,
    );
  }
  for (const { metadata: { labels } } of listResources(state, Link)) {
    await undelete(state, MachineRequestSet, labels[LABEL_MACHINE_REQUEST_SET] ?? "");
    await undelete(state, MachineRequest, labels[LABEL_MACHINE_REQUEST] ?? "");
    await undelete(state, MachineRequestStatus, labels[LABEL_MACHINE_REQUEST] ?? "");
  }
  for (const machine of listResources(state, InfraMachine)) await cordonAtProvider(state, machine);
}

/**
 * A static provider keeps its record of wipes in this state, so it would repeat one that was pending.
 * Such a machine stays cordoned until a user uncordons it, and any other until its check ends.
 */
async function cordonAtProvider(
  state: StateCore,
  machine: Resource<typeof InfraMachine>,
): Promise<void> {
  const { id, labels, annotations } = machine.metadata;
  await replaceResource(state, InfraMachine, machine, {
    spec: { ...machine.spec, cordoned: true },
  });
  const node = peekResource(state, MachineSetNode, id);
  const isInUse = node !== undefined &&
    annotations[ANNOTATION_TAKEN_BY] === allocationKey(node.metadata);
  if (isInUse || LABEL_READY_TO_USE in labels) return;
  const config = peekResource(state, InfraMachineConfig, id);
  if (config?.spec.acceptanceStatus !== Acceptance.ACCEPTED) return;
  await replaceResource(state, InfraMachineConfig, config, {
    spec: { ...config.spec, cordoned: true },
  });
}
