// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads from the state how a cluster's machines are taken down. @module */

import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { KubernetesHealthCheck } from "../../../resources/kubernetes/health_check.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  type DisruptionBudget,
  disruptionBudgetOf,
  drainModeOf,
} from "../../../resources/cluster/disruption_budget.ts";
import { type Settings } from "../../../resources/cluster/settings.ts";
import { readMachineSettings } from "../../shared/machine_settings.ts";
import { derived, parent, quiet, siblings } from "../../../lib/cosi/inputs.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { clusterChecksOf, peekClusterChecks } from "../evidence/cluster_checks.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";

/** The settings that decide how a machine is taken down, with their defaults. */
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
  const settings = readMachineSettings(state, cluster, machine);
  const hasJobs =
    listResources(state, KubernetesHealthCheck, { [LABEL_CLUSTER]: cluster }).length > 0;
  return {
    settings,
    budget: disruptionBudgetOf(settings),
    drainMode: drainModeOf(settings),
    hasChecks: hasJobs || peekClusterChecks(state, cluster) !== undefined,
  };
}

/** Whether the cluster of a machine has a health check of either kind. It causes no reconcile. */
export const HAS_HEALTH_CHECKS = quiet(derived(
  {
    cluster: parent(Cluster, LABEL_CLUSTER),
    jobs: siblings(KubernetesHealthCheck, LABEL_CLUSTER),
    survey: parent(ClusterSurvey, LABEL_CLUSTER),
  },
  ({ cluster, jobs, survey }) =>
    jobs.length > 0 || clusterChecksOf(cluster, survey?.spec) !== undefined,
));
