// SPDX-License-Identifier: AGPL-3.0-or-later

/** The file beside a state that may lack writes. It tells the server to compare the state with the machines. @module */

import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { realPathOf } from "./real_path.ts";

/** The path of the marker. Its first line is a time, and the others are notes. */
export function restoreMarkerOf(statePath: string): string {
  return `${realPathOf(statePath)}.restored`;
}

/** The notes of all restores since the server last started. */
export function readRestoreNotes(statePath: string): string[] {
  const marker = restoreMarkerOf(statePath);
  return existsSync(marker) ? readFileSync(marker, "utf8").trimEnd().split("\n").slice(1) : [];
}

/** Creates the marker if it is missing, and keeps the notes of an existing one. */
export function markAsRestored(statePath: string): void {
  const marker = restoreMarkerOf(statePath);
  if (!existsSync(marker)) appendFileSync(marker, `${new Date().toISOString()}\n`, { flush: true });
}
