// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the presets whose operators have objects in a cluster. @module */

import type { Tree } from "../../../adapters/kubernetes/objects.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import {
  HEALTH_CHECK_PRESETS,
  pathOfCheck,
} from "../../../resources/cluster/health_check_presets.ts";
import type { Evidence } from "./evidence.ts";

/** The objects at a path, or why they are unknown. A kind that the cluster lacks has no objects. */
export async function tryList(
  list: Evidence["list"],
  path: string,
): Promise<readonly Tree[] | string> {
  try {
    return await list(path);
  } catch (error) {
    if (codeOf(error) === undefined) throw error;
    return codeOf(error) === "notFound" ? [] : formatError(error);
  }
}

/** A preset whose objects cannot be read is `unchecked`, and stays in the result if it was `known`. */
export async function detectPresets(
  list: Evidence["list"],
  known: readonly string[] = [],
): Promise<{ presets: string[]; unchecked: Record<string, string> }> {
  const answers = await Promise.all(HEALTH_CHECK_PRESETS.map(async (preset) => ({
    name: preset.name,
    objects: await tryList(list, pathOfCheck(preset)),
  })));
  const presets: string[] = [];
  const unchecked: Record<string, string> = {};
  for (const { name, objects } of answers) {
    if (typeof objects === "string") unchecked[name] = objects;
    const isUsed = typeof objects === "string" ? known.includes(name) : objects.length > 0;
    if (isUsed) presets.push(name);
  }
  return { presets, unchecked };
}
