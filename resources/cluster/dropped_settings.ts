// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the settings that an update takes from a cluster, a machine set or a machine. @module */

import type { Metadata } from "../../lib/cosi/resource.ts";
import { variableOf } from "../config/machine_assignment.ts";
import { AUTOSCALER_PREFIX } from "../provider/autoscaling.ts";
import { Cluster } from "./cluster.ts";
import { MachineSet, MachineSetNode } from "./machine_set.ts";
import type { Setting } from "./setting_declaration.ts";
import { SETTINGS } from "./settings.ts";

/** Whether resources of this type can have settings. */
export function hasSettings({ type }: Pick<Metadata, "type">): boolean {
  return type === Cluster.type || type === MachineSet.type || type === MachineSetNode.type;
}

/** Host name patterns, address pools and autoscaling are declared outside of `SETTINGS`. */
function isAllocationSetting(type: string, key: string): boolean {
  return type !== MachineSetNode.type && variableOf(key) !== undefined ||
    type === MachineSet.type && key.startsWith(AUTOSCALER_PREFIX);
}

/** The keys of the settings that are in effect on `before`, and absent from `after`. */
export function listDroppedSettings(
  before: Pick<Metadata, "annotations"> | undefined,
  after: Pick<Metadata, "type" | "annotations">,
): string[] {
  const isCluster = after.type === Cluster.type;
  if (!hasSettings(after)) return [];
  const ofAllocation = Object.keys(before?.annotations ?? {}).filter((key) =>
    !(key in after.annotations) && isAllocationSetting(after.type, key)
  );
  return Object.values<Setting>(SETTINGS).flatMap<string>(({ key, isPerMachine, mayBeOmitted }) => {
    const text = isCluster || isPerMachine ? before?.annotations[key] : undefined;
    return text === undefined || key in after.annotations || mayBeOmitted?.(text) ? [] : key;
  }).concat(ofAllocation.sort());
}
