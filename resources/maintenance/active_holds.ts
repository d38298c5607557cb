// SPDX-License-Identifier: AGPL-3.0-or-later

/** The holds that lists, plans and pages show, each with the command that lifts it. @module */

import type { Reason } from "../../lib/base/reason.ts";
import { ctl } from "../../lib/base/shell.ts";
import { RolloutReason } from "../reasons/rollout.ts";
import { type HoldKind, type HoldState, listHolds } from "./hold.ts";
import { detailsOf } from "./pause.ts";

/** A hold that is in effect. Its message has its author, reason and end. */
export interface ShownHold {
  readonly code: string;
  readonly message: string;
  readonly command: string;
}

/** The holds that users have put on a cluster and its rollouts, even if nothing waits for them. */
export function listActiveHolds(cluster: string, state: HoldState, nowMs: number): ShownHold[] {
  const resume = (target: string): string => ctl("rollout", "resume", target);
  const commands: Partial<Record<HoldKind, string>> = {
    clusterLock: ctl("cluster", "unlock", cluster),
    pause: resume(cluster),
    globalPause: resume("--all"),
    window: ctl("cluster", "window", "open", cluster),
  };
  const show = ({ code, message }: Reason, command: string | undefined): ShownHold[] =>
    command === undefined ? [] : [{ code, message, command }];
  return [
    ...listHolds(state, "startOperation", { nowMs }).flatMap(({ kind, blocker }) =>
      show(blocker, commands[kind])
    ),
    ...(state.rollouts?.paused ?? []).flatMap(({ rollout, pause }) =>
      pause
        ? show(
          RolloutReason.RolloutPaused(rollout, ...detailsOf(pause)),
          resume(`${cluster}/${rollout}`),
        )
        : []
    ),
    ...(state.stops ?? []).flatMap(({ upgrade, reason }) =>
      show(reason, resume(`fleet/${upgrade}`))
    ),
  ];
}
