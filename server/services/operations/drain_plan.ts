// SPDX-License-Identifier: AGPL-3.0-or-later

/** The plan of the workloads, for the operations that name their machines. @module */

import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { readMachineSettings } from "../../../controllers/shared/machine_settings.ts";
import { peekResource } from "../../../lib/cosi/typed.ts";
import { ClusterMachineIdentity } from "../../../resources/cluster/cluster_machine.ts";
import { waitsForReplicas } from "../../../resources/cluster/disruption_budget.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { readerOf } from "../../view/preview/context.ts";
import { findPodBudgets } from "../../view/preview/disruptions.ts";
import { planDrains } from "../../view/preview/drains.ts";
import type { Operation } from "./operation.ts";

/** Clauses for the effects of a dry run, and the workloads that need a decision. */
export interface WorkloadEffects {
  readonly effects: string[];
  readonly workloadsAtStake: string[];
}

/** Plans the drains of some machines together. Only a dry run reads the pods. */
export async function describeWorkloads(
  operations: readonly Operation[],
  kind: "reboot" | "departure",
  accepted: readonly string[] = [],
): Promise<WorkloadEffects> {
  const plan: WorkloadEffects = { effects: [], workloadsAtStake: [] };
  for (const [id, own] of Map.groupBy(operations, ({ cluster }) => cluster)) {
    const [first] = own;
    if (id === undefined || !first?.dryRun) continue;
    const { state, kubernetes, clock } = first;
    const nodes = own.filter((each) => readMachineSettings(state, id, each.id).drain !== "none")
      .flatMap((each) => peekResource(state, ClusterMachineIdentity, each.id)?.spec.nodename || []);
    const target = await findKubernetesTarget(id, readerOf(state));
    if (nodes.length === 0 || target === undefined) continue;
    const settings = readMachineSettings(state, id, first.id);
    const waits = waitsForReplicas(settings, peekResource(state, RiskPolicy, RISK_POLICY_ID));
    const { exemptWorkloads: exempt, standbyWorkloads: standbys } = settings;
    const drains = {
      id,
      kind,
      nodes: new Set(nodes),
      waitsForReplicas: waits,
      exempt,
      standbys,
      accepted,
    };
    const [text, budgets] = await Promise.all([
      waits ? planDrains(kubernetes, target, drains, clock.nowMs()) : undefined,
      findPodBudgets({ kubernetes, before: state, after: state }, id),
    ]);
    const { facts = [], warnings = [], atStake = [] } = text ?? {};
    plan.effects.push(...[...facts, ...budgets.map(({ text }) => text), ...warnings].map(asClause));
    plan.workloadsAtStake.push(...atStake);
  }
  return plan;
}

/** A name such as "PodDisruptionBudget" or "Longhorn's" keeps its capital letter. */
function asClause(sentence: string): string {
  return sentence.replace(/^(?!Kubernetes)[A-Z][a-z]* /, (word) => word.toLowerCase()).replace(
    /\.$/,
    "",
  );
}
