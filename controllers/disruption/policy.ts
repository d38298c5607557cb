// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads from the state how a cluster's machines are taken down. @module */

import { listResources, peekResource, type StateView } from "../../cosi/typed.ts";
import { KubernetesHealthCheck } from "../../resources/kubernetes/kubernetes_health_check.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../resources/labels.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../resources/risk/risk.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import {
  type DisruptionBudget,
  disruptionBudgetOf,
  drainModeOf,
} from "../../resources/cluster/disruption_budget.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set_node.ts";
import { type Settings, settingsOf } from "../../resources/cluster/settings.ts";

/** The settings that decide how a machine is taken down, with the server's defaults. */
export interface DisruptionPolicy {
  readonly settings: Settings;
  readonly budget: DisruptionBudget;
  readonly drainMode: NonNullable<Settings["drain"]>;
  readonly hasChecks: boolean;
}

/** The policy of a cluster, or of one of its machines. */
export function readDisruptionPolicy(
  state: StateView,
  cluster: string,
  machine = "",
): DisruptionPolicy {
  const node = peekResource(state, MachineSetNode, machine)?.metadata;
  const set = peekResource(state, MachineSet, node?.labels[LABEL_MACHINE_SET] ?? "")?.metadata;
  const settings = settingsOf(peekResource(state, Cluster, cluster)?.metadata, set, node);
  const policy = peekResource(state, RiskPolicy, RISK_POLICY_ID);
  const hasJobs =
    listResources(state, KubernetesHealthCheck, { [LABEL_CLUSTER]: cluster }).length > 0;
  return {
    settings,
    budget: disruptionBudgetOf(settings, policy, hasJobs),
    drainMode: drainModeOf(settings, policy),
    hasChecks: hasJobs || settings.healthChecks !== undefined,
  };
}
