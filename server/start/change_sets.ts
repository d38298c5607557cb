// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects change sets to the state, the policy and the machines. @module */

import { systemClock } from "../../base/clock.ts";
import { withBackupChecks } from "../services/backups/write_checks.ts";
import {
  type ChangeSetOptions,
  type ChangeSets,
  createChangeSets,
} from "../changes/change_sets.ts";
import type { ConfigSources } from "../view/preview/configs.ts";
import { archivesOf } from "./backups.ts";
import type { Context } from "./context.ts";
import { configSources } from "./controllers.ts";

/** Creates the server's change sets. */
export function openChangeSets(
  context: Context,
  parts: Omit<ChangeSetOptions, "clock" | keyof ConfigSources>,
): ChangeSets {
  const checks = { ...parts, isDryRun: true };
  const findArchive = archivesOf(context.config);
  return createChangeSets({
    ...parts,
    ...configSources(context),
    clock: systemClock,
    // A plan does not test a bucket, because the test writes to it.
    extendPolicy: (policy) => withBackupChecks(policy, { ...checks, findArchive: () => undefined }),
    extendPolicyToApply: (policy) => withBackupChecks(policy, { ...checks, findArchive }),
  });
}
