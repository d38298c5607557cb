// SPDX-License-Identifier: AGPL-3.0-or-later

/** The holds that lists, plans and pages show, each with the command that lifts it. @module */

import type { Reason } from "../../lib/base/reason.ts";
import { declaredRemedies, fillIn, type Values } from "../reasons/declared_remedies.ts";
import { RolloutReason } from "../reasons/rollout.ts";
import { type HoldState, listHolds } from "./hold.ts";
import { detailsOf } from "./pause.ts";

/** A hold that is in effect. Its message has its author, reason and end. */
export interface ShownHold {
  readonly code: string;
  readonly message: string;
  readonly command: string;
}

/** The holds that users have put on a cluster and its rollouts, even if nothing waits for them. */
export function listActiveHolds(cluster: string, state: HoldState, nowMs: number): ShownHold[] {
  const show = ({ code, message }: Reason, values: Values = {}): ShownHold[] => {
    const declared = declaredRemedies(code).find(({ action }) => action === "command");
    const command = declared && fillIn(declared, { cluster, ...values }).command;
    return command ? [{ code, message, command }] : [];
  };
  return [
    ...listHolds(state, "startOperation", { nowMs }).flatMap(({ blocker }) => show(blocker)),
    ...(state.rollouts?.paused ?? []).flatMap(({ rollout, pause }) =>
      pause ? show(RolloutReason.RolloutPaused(rollout, ...detailsOf(pause)), { rollout }) : []
    ),
    ...(state.stops ?? []).flatMap(({ upgrade, reason }) => show(reason, { upgrade })),
  ];
}
