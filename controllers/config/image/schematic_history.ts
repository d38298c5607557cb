// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads which schematics a machine had, and for which settings. @module */

import type { Found } from "../../../cosi/inputs.ts";
import { ANNOTATION_EARLIER_SCHEMATICS } from "../../../resources/labels.ts";
import type { SchematicConfiguration } from "../../../resources/talos/schematic_configuration.ts";

/** The original schematic, and later ones as `settings=schematic`, latest first. */
export interface SchematicHistory {
  readonly original: string;
  readonly earlier: readonly string[];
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
  const stored = current?.metadata.annotations[ANNOTATION_EARLIER_SCHEMATICS]?.split(" ");
  const [original = current?.spec.schematicId ?? running, ...earlier] = stored ?? [];
  const present = current === undefined ? [] : [`${settings}=${current.spec.schematicId}`];
  return { original, earlier: [...new Set([...present, ...earlier])] };
}
