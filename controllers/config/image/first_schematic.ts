// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the schematic of a machine's first installation from that of its boot media. @module */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { rejoinSchematic } from "./rejoin_schematic.ts";
import { offeredNames, type SchematicPort } from "./schematic_change.ts";
import { changeSchematic } from "../../../talos/config/schematic_text.ts";

/** The action that derives a new schematic from the running one. */
export interface MakeSchematic {
  /** The ID of the running schematic if its text is unknown; otherwise empty. */
  readonly unreadId: string;
  readonly running: string;
  readonly joinArgs: readonly string[];
  /** The extensions of boot media that no factory has built. */
  readonly extensions?: readonly string[];
}

/** Uploads the schematic, and returns its ID. */
export async function makeSchematic(
  schematics: SchematicPort,
  { unreadId, running, joinArgs, extensions }: MakeSchematic,
  version: string | undefined,
  signal: AbortSignal,
): Promise<{ readonly schematicId: string }> {
  try {
    const text = unreadId === "" ? running : await schematics.read(unreadId, signal);
    const names = extensions && await offeredNames(schematics, extensions, version ?? "", signal);
    const wanted = rejoinSchematic(names ? changeSchematic(text, [], names) : text, joinArgs);
    return {
      schematicId: wanted === undefined
        ? unreadId
        : await schematics.upload(new TextEncoder().encode(wanted), signal, version),
    };
  } catch (cause) {
    // The refusal of an offline server already tells what to do.
    if (schematics.whyMissing !== undefined) throw cause;
    throw new CodedError(
      codeOf(cause) ?? "unavailable",
      "Cannot build an image with which the machine rejoins this server after a reset; " +
        "check that the image factory is reachable; " +
        "without an image factory, set your own images in " +
        '"imageFactory.installerImage"',
      { cause },
    );
  }
}
