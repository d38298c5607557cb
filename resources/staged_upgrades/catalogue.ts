// SPDX-License-Identifier: AGPL-3.0-or-later

import { StagedUpgrade, StagedUpgradeCommand } from "./staged_upgrade.ts";
import { StagedManifestSync, StagedUpgradeStatus } from "./staged_upgrade_status.ts";

/** The resource types of staged upgrades. */
export const STAGED_UPGRADE_TYPES = [
  StagedManifestSync,
  StagedUpgrade,
  StagedUpgradeCommand,
  StagedUpgradeStatus,
];
