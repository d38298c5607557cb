// SPDX-License-Identifier: AGPL-3.0-or-later

/** The file beside a state that may lack writes. It tells the server to compare the state with the machines. @module */

import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { realPathOf } from "./real_path.ts";

/** The origin of a marker that no restore has written. */
const LOST_WRITES = "lost writes";

/** The path of the marker. Its first line is its origin, and the others are notes. */
export function restoreMarkerOf(statePath: string): string {
  return `${realPathOf(statePath)}.restored`;
}

/** The notes of all restores since the server last started. */
export function readRestoreNotes(statePath: string): string[] {
  const marker = restoreMarkerOf(statePath);
  return existsSync(marker) ? readFileSync(marker, "utf8").trimEnd().split("\n").slice(1) : [];
}

/** Creates the marker for a state that has lost writes. Keeps the notes of an existing one. */
export function markLostWrites(statePath: string): void {
  const marker = restoreMarkerOf(statePath);
  if (!existsSync(marker)) appendFileSync(marker, `${LOST_WRITES}\n`, { flush: true });
}

/** Whether the marker comes from {@linkcode markLostWrites}, and so lacks the later revocations. */
export function hasLostWrites(statePath: string): boolean {
  const marker = restoreMarkerOf(statePath);
  return existsSync(marker) && readFileSync(marker, "utf8").startsWith(LOST_WRITES);
}
