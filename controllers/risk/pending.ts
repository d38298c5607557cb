// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the checks of changes that are stored, but not complete yet. @module */

import type { Input } from "../../cosi/inputs.ts";
import type { ResourceType } from "../../cosi/resource.ts";
import { PENDING_CONFIG_RISKS } from "./config/machine_facts.ts";
import { PENDING_DOWNGRADES, PENDING_IMAGE_RISKS } from "./pending_upgrades.ts";
import type { LocatedRisk } from "./risk.ts";

/**
 * Inputs for a Cluster. Each must return a risk, acknowledged or not, until its change is complete or
 * withdrawn, because the acknowledgement is deleted as soon as no input returns the risk.
 */
export const PENDING_RISKS: Readonly<Record<string, Input<ResourceType, readonly LocatedRisk[]>>> =
  { config: PENDING_CONFIG_RISKS, images: PENDING_IMAGE_RISKS, downgrades: PENDING_DOWNGRADES };
