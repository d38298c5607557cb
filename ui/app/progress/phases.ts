// SPDX-License-Identifier: AGPL-3.0-or-later

/** The words and colors of the phases that the server gives to operations, machines and patches. @module */

import type { MachineState } from "../../core/fleet/row.ts";

const TONES: Readonly<Record<string, MachineState>> = {
  "applied": "running",
  "done": "running",
  "passed": "running",
  "watching": "running",
  "applying": "changing",
  "partial": "changing",
  "progressing": "changing",
  "running": "changing",
  "verifying": "changing",
  "blocked": "attention",
  "failed": "attention",
  "rolled-back": "attention",
  "rolling-back": "attention",
};

const WORDS: Readonly<Record<string, string>> = {
  progressing: "in progress",
  watching: "rolled out",
};

/** The color of a phase, or of a check's result. */
export function toneOfPhase(phase: string): MachineState {
  return TONES[phase] ?? "offline";
}

/** A phase in words, such as "rolled back". */
export function describePhase(phase: string): string {
  return WORDS[phase] ?? phase.replace("-", " ");
}
