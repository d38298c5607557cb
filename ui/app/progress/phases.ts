// SPDX-License-Identifier: AGPL-3.0-or-later

/** The words and colors of the phases that the server gives to operations, machines and patches. @module */

import type {
  Operation,
  Operation_Machine as Machine,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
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

/** A machine that cannot go on is "waiting" until that lasts, and then has its operation's word. */
export function shownPhaseOf(operation: Operation, { state, phase }: Machine): string {
  if (state !== "blocked" || phase === "queued" && isRollout(operation.kind)) return phase;
  if (operation.phase === "progressing") return "waiting";
  return operation.phase === "paused" ? "paused" : "blocked";
}
