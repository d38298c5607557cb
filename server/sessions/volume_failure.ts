// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds failed system volumes in a kernel log. The log is the only source, because Talos serves no
 * API until STATE is open, and sends no event about volumes.
 *
 * @module
 */

import { asText, parseTree } from "../../adapters/kubernetes/objects.ts";

const PREFIX = "[talos] volume status ";
const SYSTEM_VOLUMES = ["STATE", "EPHEMERAL"];

/** Whether a line may report the phase of a system volume. It is cheap enough for every line. */
export function isVolumeLine(line: string): boolean {
  return line.includes(PREFIX) && SYSTEM_VOLUMES.some((volume) => line.includes(volume));
}

/** The failure after one more line, as `VOLUME: error`; empty for none. */
export function nextVolumeFailure(before: string, line: string): string {
  const { volume, phase, error } = parseTree(asText(parseTree(line).msg).split(PREFIX)[1] ?? "");
  if (!SYSTEM_VOLUMES.includes(asText(volume))) return before;
  if (!asText(phase).endsWith("-> failed")) return before.startsWith(`${volume}:`) ? "" : before;
  return `${volume}: ${asText(error).replace(/\s+/g, " ").trim()}`;
}
