// SPDX-License-Identifier: AGPL-3.0-or-later

/** Release 0.2.0 stored the settings and the progress of a staged upgrade in one resource. @module */

import { fromBinary, toBinary } from "@bufbuild/protobuf";
import { putResource } from "../../cosi/typed.ts";
import {
  configOf,
  settingsOf,
  StagedUpgrade,
} from "../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeStatus } from "../../resources/staged_upgrades/staged_upgrade_status.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Moves the progress to the status. The old fields are unknown fields of the new spec. */
export const stagedUpgrades: Migration = {
  name: "staged upgrades",
  run: (state) =>
    rewrite(state, StagedUpgrade, async ({ metadata: { id }, spec: stored }) => {
      // A client can write unknown fields too, but its write is stamped with its account.
      if (stored.runAs !== undefined || !stored.$unknown?.length) return undefined;
      const old = fromBinary(StagedUpgradeStatus.schema, toBinary(StagedUpgrade.schema, stored));
      const spec = configOf(old.settings, { name: old.account, userId: old.userId });
      const status = { id, spec: { ...old, settings: settingsOf(spec) } };
      await putResource(state, StagedUpgradeStatus, status, "upgrade.StagedUpgradeController");
      return { spec };
    }),
};
