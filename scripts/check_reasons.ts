// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that no further module of the controllers tests the reason code that a status displays. A
 * status displays one of several reasons, so a decision that reads it can undo its own cause, and loop.
 *
 * @module
 */

import { type Finding, isTest } from "./tree.ts";

const TEST =
  /\b(?:reasonCode|heldByCode) [!=]==|[!=]== [\w?.]*\b(?:reasonCode|heldByCode)\b|\.(?:includes|has)\([\w?.]*\b(?:reasonCode|heldByCode)\b/;

/** The number of lines on which a module does so. Add none: store the fact in a field of its own. */
const ALLOWED: Readonly<Record<string, number>> = {
  "controllers/kubernetes/awaiting_drain.ts": 1,
  "controllers/lifecycle/repair/repair_facts.ts": 1,
  "controllers/lifecycle/upgrade/machine_upgrade.ts": 2,
  "controllers/lifecycle/upgrade/talos_upgrade_status.ts": 1,
  "controllers/lifecycle/upgrade/upgrade_order.ts": 1,
  "controllers/lifecycle/upgrade/upgrade_plan.ts": 2,
  "controllers/rollout/disruption/drain_rules.ts": 1,
  "controllers/rollout/disruption/procedure_plan.ts": 1,
  "controllers/rollout/disruption/requested_reboot.ts": 1,
  "controllers/rollout/drain/decision.ts": 1,
  "controllers/rollout/records/reboot_progress.ts": 1,
  "controllers/rollout/scheduling/budget_plan.ts": 1,
  "controllers/rollout/scheduling/slot_plan.ts": 2,
  "controllers/safety/guards/operation_ids.ts": 2,
  "controllers/safety/guards/slot_state.ts": 1,
};

/** Finds the modules with more such lines than they are allowed. */
export function findReasonTests(modules: ReadonlyMap<string, string>): Finding[] {
  return [...modules].flatMap(([file, text]) => {
    if (!file.startsWith("controllers/") || isTest(file)) return [];
    const lines = text.split("\n").flatMap((line, at) => TEST.test(line) ? at + 1 : []);
    const line = lines[ALLOWED[file] ?? 0];
    const message = "tests a displayed reason code: read the fact from the object that has it";
    return line === undefined ? [] : { file, line, message };
  });
}
