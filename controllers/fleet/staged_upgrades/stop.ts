// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the clusters that were in the middle of a staged change when it failed elsewhere. Their
 * machines watch this resource, because the status of a staged upgrade changes too often.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one } from "../../../lib/cosi/inputs.ts";
import {
  StagedCluster_State as State,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  isInterrupted,
  StagedStop,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";

export function stagedStopController(): Controller {
  return defineController({
    name: "upgrade.StagedStopController",
    primary: StagedUpgradeConfig,
    inputs: { status: one(StagedUpgrade) },
    output: StagedStop,
    keepsPrimary: false,
    isEager: true,
    plan: (_config, { status }) => {
      const spec = status?.spec.phase === Phase.FAILED ? status.spec : undefined;
      const repairs = spec?.settings?.change?.repairs ?? [];
      const clusters = (spec ? clustersIn(spec, State.UPGRADING) : []).filter(isInterrupted)
        .map(({ name }) => name).filter((name) => !repairs.includes(name));
      return clusters.length > 0
        ? { kind: "write", spec: { clusters } }
        : { kind: "destroy", reason: "the staged upgrade holds no rollout" };
    },
  });
}
