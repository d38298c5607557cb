// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds why a cluster cannot leave this server without an outage, and what stays behind. @module */

import { sh } from "../../../lib/base/shell.ts";
import { KMS_ENDPOINT } from "../../../lib/base/tunnel.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { EtcdBackupEncryption } from "../../../resources/backup/etcd_backups.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { isImporting } from "../../../resources/cluster/adoption.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { allocationOf, sizeOf, surplusOf } from "../../../resources/cluster/set_allocation.ts";
import { isSourceManager, managerOf } from "../../../resources/git_sources/managed.ts";
import {
  ANNOTATION_CLUSTER_LOCKED,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineJoinConfig } from "../../../resources/link/join_config.ts";
import { Machine, MachineClass } from "../../../resources/machine/machine.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { ownsCluster, StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { joinUrlIn } from "../../../talos/config/adoption/join_documents.ts";
import { detachConfig, isTunnelUrl } from "../../../talos/config/detach.ts";
import {
  blocker,
  type Finding,
  note,
  type Report,
  reportHandover,
  type ReportOptions,
} from "../export/handover_report.ts";
import { configOfMachine } from "../export/machines.ts";
import { endpointOf, resourcesOf, siteOf } from "./contents.ts";

function* findInCluster(
  state: StateView,
  { metadata: { id, annotations }, spec }: Resource<typeof Cluster>,
): Generator<Finding> {
  const labels = { [LABEL_CLUSTER]: id };
  if (ANNOTATION_CLUSTER_LOCKED in annotations && !isImporting({ annotations })) {
    yield blocker(`the cluster is locked: run "${sh`batuta ctl cluster unlock ${id}`}"`);
  }
  if (
    !peekResource(state, ClusterStatus, id)?.spec.ready || peekResource(state, RestoreCheck, id)
  ) {
    yield blocker(`the cluster is not ready: see "${sh`batuta ctl explain cluster ${id}`}"`);
  }
  const nodes = listResources(state, MachineSetNode, labels);
  const controlPlanes = nodes.filter(({ metadata }) => isControlPlane(metadata));
  if (isTunnelUrl(endpointOf(state, id)) && controlPlanes.length === 1 && nodes.length > 1) {
    yield blocker(
      "the workers reach the only control plane through the server's load balancer, and would lose it " +
        `during the move: run "${sh`batuta ctl cluster set ${id} --control-plane-endpoint https://CONTROL_PLANE:6443`}"`,
    );
  }
  for (const { metadata } of resourcesOf(state, id).slice(1)) {
    const manager = metadata.type === MachineClass.type ? "" : managerOf(metadata) ?? "";
    if (metadata.phase !== "running") {
      yield blocker(`${metadata.type} "${metadata.id}" is being deleted: wait until it is gone`);
    } else if (isSourceManager(manager) && manager !== managerOf({ annotations })) {
      yield blocker(
        `${manager} manages ${metadata.type} "${metadata.id}": remove the source first`,
      );
    }
  }
  for (const set of listResources(state, MachineSet, labels)) {
    const members = listResources(state, MachineSetNode, { [LABEL_MACHINE_SET]: set.metadata.id });
    if (surplusOf(set, members.map(({ metadata }) => metadata)) > 0) {
      yield blocker(
        `machine set ${set.metadata.id} is above its size, so the target would wipe machines: ` +
          `raise the size, or run "${sh`batuta ctl cluster scale ${id} --remove MACHINE`}"`,
      );
    }
    if (allocationOf(set) === undefined || sizeOf(set) !== Infinity) continue;
    yield note(
      `machine set ${set.metadata.id} will take all free machines of its class on the target`,
    );
  }
  if (siteOf(state, id)?.builtIn.length) {
    yield note(
      `the machines use this server's mirror or time server until you run "${sh`batuta ctl site apply ${id}`}" on the target`,
    );
  }
  if (spec.features?.enableWorkloadProxy) yield note("exposed services get URLs of the target");
  if (peekResource(state, EtcdBackupEncryption, id)) {
    yield note(
      "this server keeps the existing etcd backups and the cluster's keys for etcdBackup.keepAfterDeletion: take a new backup on the target",
    );
  }
  yield note(
    "a machine that is reset does not join the target before its next Talos upgrade, or " +
      `"${sh`batuta ctl address update-images ${id}`}" on the target`,
  );
}

function* findStagedUpgrades(state: StateView, cluster: string): Generator<Finding> {
  for (const { metadata: { id }, spec } of listResources(state, StagedUpgrade)) {
    if (!ownsCluster(spec, cluster)) continue;
    yield blocker(
      `the staged upgrade "${id}" includes the cluster: wait until it ends, or abort it`,
    );
  }
}

function* findInMachine(state: StateView, id: string): Generator<Finding> {
  if (!peekResource(state, Machine, id)?.spec.connected) {
    yield blocker("the machine is not connected: bring it back, or remove it from the cluster");
  }
  if (peekResource(state, DisruptionRequest, id)) {
    yield blocker(
      `a drain or a reboot is requested: wait for it, or run "${sh`batuta ctl machine uncordon ${id}`}"`,
    );
  }
  const config = configOfMachine(state, id);
  if (config.includes(KMS_ENDPOINT)) {
    yield blocker(
      "this server's KMS has sealed a disk key, which no other server can unseal: move the workloads to a new cluster",
    );
  }
  const own = joinUrlIn(peekResource(state, MachineJoinConfig, id)?.spec.config?.config ?? "");
  if (own === undefined || joinUrlIn(config) !== own) {
    yield blocker(
      "the configuration lacks the server's join URL: remove the patch that changes SideroLinkConfig",
    );
  }
  const { removed, usesKubeSpan } = detachConfig(config, {
    builtIn: [],
    publicDiscovery: undefined,
  });
  if (usesKubeSpan && removed.get("discovery")?.hasOther === false) {
    yield blocker(
      "KubeSpan would lose peers while two servers' discovery services share the nodes: patch in another discovery service",
    );
  }
}

/** Checks a cluster whose move has not begun. */
export function reportSending(
  state: StateView,
  cluster: Resource<typeof Cluster>,
  options: ReportOptions = {},
): Promise<Report> {
  return reportHandover(
    state,
    cluster,
    [...findInCluster(state, cluster), ...findStagedUpgrades(state, cluster.metadata.id)],
    (id) => findInMachine(state, id),
    options,
  );
}
