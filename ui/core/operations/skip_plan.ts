// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans `ctl rollout skip` and `ctl rollout resume` for machines. @module */

import { commandOfVerb } from "../../../resources/rollout/verbs.ts";
import type { Api } from "../connection/api.ts";
import { machineRef, type MachineRow } from "../fleet/row.ts";
import { joinPlans, operationPlan } from "../preview/operation.ts";
import type { Plan } from "../preview/proposal.ts";

/** Machines that the server refuses are left out; if all are refused, the plan fails. */
export async function planSkips(
  api: Api,
  label: "Skip" | "Resume",
  rows: readonly Pick<MachineRow, "id" | "name">[],
): Promise<Plan> {
  const [plans, refused]: [Plan[], string[]] = [[], []];
  for (const row of rows) {
    const value = { verb: label === "Skip" ? "skip" : "resume", target: row.id } as const;
    const plan = await operationPlan(api, `${label} ${row.name}`, { case: "rollout", value });
    const problem = plan.problems?.[0] ?? plan.preview?.problems[0]?.text;
    if (problem !== undefined) refused.push(`${row.name}: ${problem}`);
    else plans.push({ ...plan, command: commandOfVerb(value), follow: [machineRef(row)] });
  }
  if (plans.length === 0) return { steps: [], problems: refused };
  const follow = plans.flatMap((plan) => plan.follow ?? []);
  return { ...joinPlans(plans), follow, skipped: refused };
}
