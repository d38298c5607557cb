// SPDX-License-Identifier: AGPL-3.0-or-later

/** Candidates and decisions for tests of the budget. @module */

import {
  type ClusterDisruptionsSpec,
  DisruptionPurpose as Purpose,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  assignBudgetSlots,
  type BudgetDecision,
  type BudgetFacts,
  type Candidate,
} from "./budget_plan.ts";

/** A queued upgrade of a healthy worker, with a budget of one. */
export function candidate(machine: string, fields: Partial<Candidate> = {}): Candidate {
  const flags = { isBroken: false, hasStarted: false, isControlPlane: false };
  const rest = { purpose: Purpose.UPGRADE, step: Step.QUEUED, sinceMs: 0, limit: 1 };
  return { machine, disruption: machine, ...flags, ...rest, ...fields };
}

/** The decision for a cluster in which no machine is down. */
export function decideAll(
  candidates: Candidate[],
  facts: Partial<BudgetFacts> = {},
): BudgetDecision {
  const usual = { current: undefined, down: [], excused: [], hasUnobserved: false, jobs: [] };
  return assignBudgetSlots({ candidates, ...usual, nowMs: 1, ...facts });
}

/** The budget slots and waits of {@linkcode decideAll}. */
export function decide(
  candidates: Candidate[],
  facts: Partial<BudgetFacts> = {},
): ClusterDisruptionsSpec {
  return decideAll(candidates, facts).spec;
}

/** The admitted machines, then each waiting machine with its reason code. */
export function summary({ grants, waits }: ClusterDisruptionsSpec): string {
  return [
    ...grants.map(({ machine }) => machine),
    ...waits.map(({ machine, reasonCode, mustYield }) =>
      `${machine}:${reasonCode}${mustYield ? ":yields" : ""}`
    ),
  ].join(" ");
}
