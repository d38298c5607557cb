// SPDX-License-Identifier: AGPL-3.0-or-later

import { StagedUpgradeCommand, StagedUpgradeConfig } from "./staged_upgrade_config.ts";
import { StagedManifestSync, StagedStop, StagedUpgrade } from "./staged_upgrade.ts";
import { StagedWrites } from "./staged_writes.ts";

/** The resource types of staged upgrades. */
export const STAGED_UPGRADE_TYPES = [
  StagedManifestSync,
  StagedUpgradeConfig,
  StagedUpgradeCommand,
  StagedUpgrade,
  StagedStop,
  StagedWrites,
];
