// SPDX-License-Identifier: AGPL-3.0-or-later

/** The loss that the approval of a risk accepts. @module */

import type { Loss } from "./remedy.ts";
import { RiskReason } from "./risk.ts";

const RISK_LOSSES = new Map<string, Loss>([
  [RiskReason.InstallDiskHasData.code, { loss: "disk", loses: "the data on the install disk" }],
  [RiskReason.VolumeLockout.code, {
    loss: "disk",
    loses: "the data on the volume, if it does not open at the next boot",
  }],
  [RiskReason.VolumeRemoved.code, { loss: "disk", loses: "access to the data on the volume" }],
  [RiskReason.ManifestDataLoss.code, {
    loss: "data",
    loses: "the deleted Kubernetes objects, and their data",
  }],
  [RiskReason.DeletionProtected.code, { loss: "disk", loses: "the data on the removed machines" }],
  [RiskReason.ConfigDrift.code, {
    loss: "protection",
    loses: "the configuration change that was made outside this server",
  }],
]);

/** The loss of approving a risk with this code. */
export function lossOfRisk(code: string): Loss {
  return RISK_LOSSES.get(code) ??
    { loss: "protection", loses: "the protection against this risk, for this change" };
}
