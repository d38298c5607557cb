// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts the resources that earlier releases stored, before anything else reads them.
 *
 * Every step runs at every start, and finds old data in the state itself. No record outside it could
 * disagree with the data after a crash or a restore.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { rolloutControls } from "./rollout_controls.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { Config } from "../config/parse_config.ts";
import { configOrigins } from "./config_origins.ts";
import { gitSources } from "./git_sources.ts";
import { firstSchematics } from "./first_schematics.ts";
import { ownedNodes } from "./owned_nodes.ts";
import { talosUpgrades } from "./talos_upgrades.ts";
import { lockGuards } from "./lock_guards.ts";
import type { Migration } from "./migration.ts";
import { typedFields } from "./typed_fields.ts";
import { typedWaits } from "./typed_waits.ts";
import { unfinishedRollouts } from "./unfinished_rollouts.ts";
import { notifications } from "./notifications.ts";
import { rebootSlots } from "./reboot_slots.ts";
import { stagedUpgrades } from "./staged_upgrades.ts";
import { namedRemovals } from "./named_removals.ts";
import { newDefaults } from "./new_defaults.ts";
import { outdatedMasks } from "./outdated_masks.ts";
import { outOfServiceStatuses } from "./out_of_service.ts";
import { inactiveResources } from "./inactive_resources.ts";
import { wipeConsents } from "./wipe_consents.ts";

/** The steps, in the order in which they run. */
const MIGRATIONS: readonly Migration[] = [
  gitSources,
  lockGuards,
  typedFields,
  notifications,
  stagedUpgrades,
  configOrigins,
  firstSchematics,
  ownedNodes,
  outdatedMasks,
  rebootSlots,
  namedRemovals,
  outOfServiceStatuses,
  rolloutControls,
  typedWaits,
  unfinishedRollouts,
  talosUpgrades,
  inactiveResources,
  wipeConsents,
];

/** Runs all steps, and returns the number of converted resources. */
export async function migrateState(state: StateCore, config: Config, log: Logger): Promise<number> {
  let total = 0;
  for (const { name, run } of [...MIGRATIONS, newDefaults(config)]) {
    const count = await run(state).catch((cause) => {
      const text = `Cannot migrate the state (${name}); the next start continues the migration`;
      throw new CodedError("failedPrecondition", text, { cause });
    });
    if (count > 0) log.info("state migrated", { reason: name, count });
    total += count;
  }
  return total;
}
