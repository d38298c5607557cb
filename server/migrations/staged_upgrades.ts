// SPDX-License-Identifier: AGPL-3.0-or-later

/** Release 0.2.0 stored the settings and the progress of a staged upgrade in one resource. @module */

import { draftOf, listResources, putResource } from "../../lib/cosi/typed.ts";
import { StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import {
  configOf,
  settingsOf,
  StagedUpgradeConfig,
} from "../../resources/staged_upgrades/staged_upgrade_config.ts";
import type { Migration } from "./migration.ts";

/** Creates the StagedUpgradeConfig, and hands the StagedUpgrade to the controller. */
export const stagedUpgrades: Migration = {
  name: "staged upgrades",
  async run(state) {
    const unowned = listResources(state, StagedUpgrade).filter(({ metadata }) =>
      metadata.owner === ""
    );
    for (const { metadata, spec } of unowned) {
      const config = configOf(spec.settings, { name: spec.account, userId: spec.userId });
      await putResource(state, StagedUpgradeConfig, { id: metadata.id, spec: config });
      const draft = draftOf(StagedUpgrade, metadata, {
        spec: { ...spec, settings: settingsOf(config) },
      });
      await state.update(draft, { newOwner: "upgrade.StagedUpgradeController" });
    }
    return unowned.length;
  },
};
