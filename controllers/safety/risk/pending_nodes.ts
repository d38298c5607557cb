// SPDX-License-Identifier: AGPL-3.0-or-later

/** The common inputs of the risk checks that compare pending configurations with workloads. @module */

import { group, lookup, quiet, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { findPendingConfig } from "../config_risk/machine_facts.ts";
import { NODE_SOURCES, readNodeFacts } from "../config_risk/node_facts.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import type { PendingConfig } from "../config_risk/workload_hold.ts";

/** A machine that waits for a configuration. */
export interface PendingNode {
  readonly machine: string;
  /** Empty if the machine has no Node yet, or is leaving. */
  readonly node: string;
  readonly addresses: readonly string[];
}

const SOURCES = {
  found: lookup(ClusterMachine, ClusterMachineConfigStatus, ClusterStatus),
  node: NODE_SOURCES,
  ...KUBERNETES_TARGET_INPUTS,
};

/** Lets a `gather` run these checks. */
export const PENDING_NODE_SOURCES = unread(quiet(group(SOURCES)));

/** Reads {@linkcode PENDING_NODE_SOURCES}. */
export type PendingNodeReader = ReaderOf<typeof SOURCES>;

/** The machines of a cluster for which `compare` finds a change, each with that change. */
export async function listPendingNodes<Change extends object>(
  cluster: string,
  reader: PendingNodeReader,
  compare: (configs: PendingConfig) => Change | undefined,
): Promise<(Change & PendingNode)[]> {
  const changes: (Change & PendingNode)[] = [];
  const members = await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  for (const member of members) {
    const { id } = member.metadata;
    const config = await reader.find(ClusterMachineConfig, id);
    const configs = findPendingConfig(config, await reader.find(ClusterMachineConfigStatus, id));
    const change = configs && compare(configs);
    await longLoops.pause();
    if (change === undefined) continue;
    const isLeaving = isBeingRemoved(
      member.metadata,
      (await reader.find(MachineSetNode, id))?.metadata,
    );
    const { name, addresses } = await readNodeFacts(member, reader);
    changes.push({ ...change, machine: id, node: isLeaving ? "" : name, addresses });
  }
  return changes;
}

/** The cluster's Kubernetes API, if it is ready. */
export async function findReadyApi(
  cluster: string,
  reader: PendingNodeReader,
): Promise<KubernetesTarget | undefined> {
  const isReady = (await reader.find(ClusterStatus, cluster))?.spec.kubernetesAPIReady;
  return isReady ? await findKubernetesTarget(cluster, reader) : undefined;
}
