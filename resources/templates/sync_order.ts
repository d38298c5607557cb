// SPDX-License-Identifier: AGPL-3.0-or-later

/** The order in which a sync lists its changes. @module */

import { MachineSet, MachineSetNode } from "../cluster/machine_set.ts";
import { ConfigPatch } from "../config/config_patch.ts";
import { TEMPLATE_TYPES, typeOf } from "./existing.ts";
import type { TemplateChange } from "./template_change.ts";

/** The workers that change their set in place, and their new and old sets. */
export type Moves = Readonly<Record<"machines" | "sets" | "oldSets", Set<string>>>;

/**
 * Creates and updates come before deletions, so that a cluster grows before it shrinks. The changes
 * of all patches are adjacent, so that the server commits them together: a renumbered patch must
 * never apply twice or not at all. For the same reason, moved machines are among the patches, which
 * may follow them to their new set. So is the new size of their old set, which would else refill.
 */
export function rankOf({ verb, resource: { metadata } }: TemplateChange, moved: Moves): number {
  const patchRank = TEMPLATE_TYPES.indexOf(ConfigPatch);
  if (metadata.type === MachineSetNode.type && moved.machines.has(metadata.id)) return patchRank;
  if (metadata.type === MachineSet.type && moved.sets.has(metadata.id)) return patchRank - 0.5;
  const isOldSet = metadata.type === MachineSet.type && moved.oldSets.has(metadata.id);
  if (isOldSet && verb === "update") return patchRank;
  const rank = TEMPLATE_TYPES.indexOf(typeOf(metadata));
  const isLate = verb === "delete" && metadata.type !== ConfigPatch.type;
  return isLate ? 2 * TEMPLATE_TYPES.length - rank : rank;
}
