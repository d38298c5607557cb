// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads which schematics a machine had, and for which settings. @module */

import type { Found } from "../../../lib/cosi/inputs.ts";
import type { EarlierSchematic } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { SchematicConfiguration } from "../../../resources/talos/extensions.ts";

/** The original schematic, and later ones with their settings, latest first. */
export interface SchematicHistory {
  readonly original: string;
  readonly earlier: readonly Pick<EarlierSchematic, "settingsHash" | "id">[];
}

/**
 * The history, with the stored schematic as its latest entry.
 *
 * @param settings The hash of the settings for which the stored schematic was made.
 * @param running The schematic that the machine runs, which is the original of a new machine.
 */
export function schematicHistory(
  current: Found<typeof SchematicConfiguration>,
  settings: string,
  running: string,
): SchematicHistory {
  if (current === undefined) return { original: running, earlier: [] };
  const { schematicId: id, originalId = id, earlier } = current.spec;
  const others = earlier.filter((each) => each.id !== id || each.settingsHash !== settings);
  return { original: originalId, earlier: [{ settingsHash: settings, id }, ...others] };
}
