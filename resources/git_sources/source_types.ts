// SPDX-License-Identifier: AGPL-3.0-or-later

/** The types that a git source applies besides cluster templates. @module */

import { AccessPolicy } from "../auth/access_policy.ts";
import { MachineClass } from "../machine/machine.ts";
import { NotificationSilence, NotificationTarget } from "../notifications/notifications.ts";
import { StagedUpgradeConfig } from "../staged_upgrades/staged_upgrade_config.ts";

/** No GitSource: a commit could choose any account, and read any repository with its credentials. */
export const SOURCE_TYPES: readonly string[] = [
  MachineClass,
  AccessPolicy,
  NotificationTarget,
  NotificationSilence,
  StagedUpgradeConfig,
].map(({ type }) => type);
