// SPDX-License-Identifier: AGPL-3.0-or-later

/** Turns reasons, and calls in progress, into the waits of items. @module */

import type { Clock } from "../../base/clock.ts";
import type { Reason } from "../../base/reason.ts";
import { EngineReason } from "../reasons.ts";
import type { DerivingController } from "./declaration.ts";
import type { ItemWait, WaitRegistry } from "./waits.ts";

/** The fields of a wait that come from its reason. */
export function fieldsOf(
  { code, severity, message, subjects }: Reason,
): Pick<ItemWait, "code" | "severity" | "reason" | "subjects"> {
  return { code, severity, reason: message, ...subjects && { subjects } };
}

/**
 * Reports that a call is in progress. A retry keeps the previous error or blocker, and its age.
 */
export function noteCall(
  { name, primary }: DerivingController,
  { waits, clock }: { readonly waits: WaitRegistry; readonly clock: Clock },
  id: string,
  call: "act" | "finalize",
  waiting?: Reason,
): void {
  const present = waits.find(name, id);
  if (present?.state === "failing" || present?.state === "stopped") return;
  if (waiting && waiting.severity !== "progress" && waiting.message === present?.reason) return;
  waits.set({
    controller: name,
    type: primary.type,
    id,
    state: "acting",
    ...fieldsOf(
      call === "act" ? EngineReason.ActionInProgress() : EngineReason.CleanupInProgress(),
    ),
    blockers: [],
    attempts: 0,
    sinceMs: clock.nowMs(),
  });
}
