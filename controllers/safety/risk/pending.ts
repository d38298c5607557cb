// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the checks of changes that are stored, but not complete yet.
 *
 * An acknowledgement is deleted when its change is complete.
 *
 * @module
 */

import type { Input } from "../../../lib/cosi/inputs.ts";
import type { ResourceType } from "../../../lib/cosi/resource.ts";
import type { ManifestGroup } from "../../../resources/kubernetes/manifests.ts";
import { PENDING_CONFIG_RISKS } from "../config_risk/machine_facts.ts";
import { pendingCniRisks } from "./cni.ts";
import { PENDING_TAINTS } from "./held_taints.ts";
import { PENDING_DOWNGRADES, PENDING_IMAGE_RISKS } from "./pending_upgrades.ts";
import { pendingPruningRisks } from "./pruning.ts";
import { PENDING_UNTESTED } from "./untested.ts";
import { PENDING_UNTESTED_UPGRADES } from "./untested_upgrades.ts";
import type { LocatedRisk } from "../risk_decision.ts";
import { PENDING_DISK_RISKS } from "./install_disk.ts";
import { PENDING_ENDPOINT_REMOVALS } from "./endpoint_removal.ts";
import { PENDING_HELD_REMOVALS } from "./unplanned_removals.ts";

/** What the checks need besides the state. */
export interface PendingPorts {
  /** The text of a group, which clients may have compressed. */
  readonly manifestText: (group: ManifestGroup) => string;
}

/**
 * Inputs for a Cluster. Each must return a risk, acknowledged or not, until its change is complete or
 * withdrawn, because the acknowledgement is deleted as soon as no input returns the risk.
 */
export function pendingRisks(
  { manifestText }: PendingPorts,
): Readonly<Record<string, Input<ResourceType, readonly LocatedRisk[]>>> {
  return {
    config: PENDING_CONFIG_RISKS,
    disks: PENDING_DISK_RISKS,
    endpoint: PENDING_ENDPOINT_REMOVALS,
    removals: PENDING_HELD_REMOVALS,
    taints: PENDING_TAINTS,
    images: PENDING_IMAGE_RISKS,
    downgrades: PENDING_DOWNGRADES,
    untested: PENDING_UNTESTED,
    untestedUpgrades: PENDING_UNTESTED_UPGRADES,
    cni: pendingCniRisks(manifestText),
    pruning: pendingPruningRisks(manifestText),
  };
}
