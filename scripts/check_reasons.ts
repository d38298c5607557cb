// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks that no controller decides by the reason that a status displays, or by its severity. A
 * status displays one of several reasons, so a decision that reads it can undo its own cause, and loop.
 *
 * @module
 */

import { type Finding, isTest } from "./tree.ts";

const CODE = String.raw`\b(?:reasonCode|heldByCode)\b`;
const TEST = new RegExp(
  [
    String.raw`${CODE} [!=]==|[!=]== [\w?.]*${CODE}`,
    String.raw`\.(?:includes|has|hasOwn)\([\w?., ]*${CODE}`,
    String.raw`\b(?:stored|find)Reason\(.*\.severity|severity \} = (?:stored|find)Reason\(`,
    String.raw`\bcode [!=]== (?:StagedUpgrade|GitSource)Reason\.`,
  ].join("|"),
);

/** The number of lines on which a module tests a reason, only to choose what it reports. */
const DISPLAYS: Readonly<Record<string, number>> = {
  "controllers/fleet/alerts/server.ts": 1,
  "controllers/lifecycle/upgrade/talos_upgrade_status.ts": 1,
  "controllers/lifecycle/upgrade/upgrade_order.ts": 1,
  "controllers/lifecycle/upgrade/upgrade_plan.ts": 1,
  "controllers/rollout/scheduling/slot_plan.ts": 1,
  "controllers/safety/guards/slot_state.ts": 1,
};

/** The same for a module that classifies the result of its own call or rule, and stores the class. */
const CLASSIFIES: Readonly<Record<string, number>> = {
  "controllers/fleet/git_sources/sync_plan.ts": 1,
  "controllers/fleet/staged_upgrades/selection.ts": 1,
  "controllers/rollout/disruption/drain_rules.ts": 1,
  "controllers/rollout/drain/decision.ts": 1,
};

const ALLOWED = { ...DISPLAYS, ...CLASSIFIES };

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
