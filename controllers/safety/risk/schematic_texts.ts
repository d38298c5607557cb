// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads schematics for the risk check. An ID is the hash of its text, so a text stays valid. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { redactParameters } from "../../../lib/base/redact.ts";
import type { ClusterSources } from "../../../resources/cluster/image_sources.ts";
import { factoryOf, type SchematicPort } from "../../config/image/schematic_change.ts";
import { isSameSchematic } from "../../config/image/system_image.ts";

/** The text of a schematic, or why it cannot be read. */
export type SchematicText = { readonly text: string } | { readonly error: string };

/** Reads a schematic from a cluster's factory. */
export type SchematicReader = (
  id: string,
  sources: ClusterSources | undefined,
  signal: AbortSignal,
) => Promise<SchematicText>;

/** How long a failed read is remembered, in ms, so that no reconcile waits for a dead factory twice. */
export const READ_AGAIN_MS = 30_000;
const MAX_KEPT = 4_096;

/** Creates a reader with a cache. */
export function createSchematicReader(
  { schematics, clock }: {
    readonly schematics?: SchematicPort;
    readonly clock: { nowMs(): number };
  },
): SchematicReader {
  const cache = new Map<string, { readonly found: SchematicText; readonly untilMs: number }>();
  return async (id, sources, signal) => {
    if (isSameSchematic(id, "")) return { text: "" };
    if (schematics === undefined) return { error: "the server has no image factory" };
    const known = cache.get(id);
    if (known !== undefined && clock.nowMs() < known.untilMs) return known.found;
    const found = await factoryOf(schematics, sources).read(id, signal).then(
      (text) => ({ text }),
      (error) => {
        if (codeOf(error) === undefined || signal.aborted) throw error;
        return { error: redactParameters(formatError(error)) };
      },
    );
    if (cache.size >= MAX_KEPT) cache.clear();
    cache.set(id, { found, untilMs: "text" in found ? Infinity : clock.nowMs() + READ_AGAIN_MS });
    return found;
  };
}
