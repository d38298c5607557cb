// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that no operation assembles a rollout of its own: the history of a changed machine stays in
 * the observer, the recheck in the scheduler, and other folders use only the rollout's interface.
 *
 * @module
 */

import type { Edge } from "./module_graph.ts";
import { type Finding, isTest } from "./tree.ts";

const ROLLOUT = "controllers/rollout/";

/** The modules that operations, plans and views may import. Types may come from any module. */
const INTERFACE = [
  // Health before a change, and the verdict after it.
  "gate/gate.ts",
  "gate/preflight.ts",
  "gate/return_plan.ts",
  "observer/verdict.ts",
  "observer/suspects.ts",
  "verification/admission.ts",
  "verification/reboot_plan.ts",
  // The drain, and the check before a destructive call.
  "drain/baseline.ts",
  "drain/decision.ts",
  "drain/facts.ts",
  "drain/forecast.ts",
  "drain/missing_objects.ts",
  "drain/pod_budgets.ts",
  "drain/replicas.ts",
  "drain/requests.ts",
  "drain/rule.ts",
  "drain/scales.ts",
  "drain/standbys.ts",
  "disruption/drain.ts",
  "disruption/final_check.ts",
  "disruption/machine_node.ts",
  "disruption/request_port.ts",
  // The changes that pass a hold, which plans and the rollout verbs predict.
  "observer/phases.ts",
  "records/hold_status.ts",
  "records/undo.ts",
  // The pace of a rollout, which plans predict.
  "gate/period.ts",
  "scheduling/budget_facts.ts",
  "scheduling/budget_plan.ts",
  "scheduling/parallelism.ts",
  "scheduling/reboot_free.ts",
  "scheduling/upgrade_admission.ts",
  "scheduling/wave_change.ts",
  "scheduling/waves.ts",
].map((file) => ROLLOUT + file);

/** The only importers of the modules from which a second gate or recheck could be built. */
const IMPORTERS: Readonly<Record<string, readonly string[]>> = {
  [`${ROLLOUT}gate/stabilization.ts`]: [`${ROLLOUT}gate/assessment.ts`],
  [`${ROLLOUT}gate/assessment.ts`]: [`${ROLLOUT}observer/`, `${ROLLOUT}gate/preflight.ts`],
  [`${ROLLOUT}observer/recheck.ts`]: [`${ROLLOUT}scheduling/`],
  "controllers/safety/evidence/flapping.ts": [`${ROLLOUT}observer/`],
};

const UNCHECKED =
  /^(?:tests|scripts)\/|\/testing\w*\.ts$|^(?:controllers\/catalogue|cli\/apply\/controllers)\.ts$/;

/** Finds the imports that bypass the observer, the scheduler or the interface. */
export function findRolloutBypasses(edges: readonly Edge[]): Finding[] {
  return edges.flatMap((edge) => {
    const isChecked = edge.kind !== "type" && !isTest(edge.from) && !UNCHECKED.test(edge.from);
    const message = isChecked ? whyForbidden(edge) : undefined;
    return message === undefined ? [] : { file: edge.from, line: edge.line, message };
  });
}

function whyForbidden({ from, to }: Edge): string | undefined {
  const importers = IMPORTERS[to];
  if (importers?.every((prefix) => !from.startsWith(prefix))) {
    return `only ${
      importers.join(" and ")
    } may import "${to}": read "${ROLLOUT}observer/verdict.ts" instead`;
  }
  const isFromOutside = to.startsWith(ROLLOUT) && !from.startsWith(ROLLOUT);
  if (isFromOutside && !INTERFACE.includes(to)) {
    return `"${to}" is internal to the rollout: use a module of INTERFACE in scripts/check_rollout.ts`;
  }
}
