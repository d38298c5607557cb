// SPDX-License-Identifier: AGPL-3.0-or-later

/** The reason code of a machine's upgrade, derived from its record. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Standing as UpgradeState,
  MachineUpgradeSpec_Step as Step,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { describeUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { RemovalReason } from "../../../resources/reasons/removal.ts";
import { UpgradeReason } from "../../../resources/reasons/upgrade.ts";

/** Why the upgrade has not finished; `undefined` when there is nothing to report. */
export function upgradeReason(record: MachineUpgradeSpec): Reason | undefined {
  const { failure, error, step, standing, reasonCode, reasonSubjects } = record;
  const message = describeUpgrade(record);
  if (message === "") return undefined;
  if (failure !== "") return UpgradeReason.TalosUpgradeFailed(message);
  if (error === "") {
    return storedReason(
      reasonCode || UpgradeReason.TalosUpgradeInProgress.code,
      message,
      reasonSubjects,
    );
  }
  switch (step) {
    case Step.NONE:
      return standing === UpgradeState.DUE
        ? UpgradeReason.InstallerPullFailed(message)
        : storedReason(reasonCode || UpgradeReason.UpgradeNotPossible.code, message);
    case Step.DRAIN:
      return RemovalReason.DrainTimedOut(message);
    case Step.PREPARE_ETCD:
      return UpgradeReason.EtcdDowngradeFailed(message);
    default:
      return UpgradeReason.TalosUpgradeStalled(message);
  }
}
