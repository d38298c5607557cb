// SPDX-License-Identifier: AGPL-3.0-or-later

/** The output and the exit codes of the commands named `diff`. @module */

import { CommanderError } from "commander";
import { formatError } from "../../../lib/base/errors.ts";
import { usageError } from "../../usage.ts";
import { hasChanges } from "./change_set.ts";
import { printPlan } from "./print.ts";
import type { ShownPlan } from "./summary.ts";
import type { Format } from "../output/formats.ts";

/**
 * Prints a plan and sets the exit code as `kubectl diff` does: 0 without changes, 1 with changes,
 * and 2 for a refusal or any error. As text, a plan of files without changes prints nothing.
 */
export async function reportDiff(
  makePlan: () => Promise<ShownPlan>,
  format: Format,
): Promise<void> {
  const plan = await makePlan().catch((error) => {
    throw error instanceof CommanderError ? error : usageError(formatError(error));
  });
  if (hasChanges(plan) || format !== "text" || plan.revision) printPlan(plan, format);
  Deno.exitCode = plan.preview?.problems.length ? 2 : hasChanges(plan) ? 1 : 0;
}
