// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stops the wait for one resource when it has exceeded its progress deadline. @module */

import type { Kind } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { findResources, selectionOf } from "../../lib/cosi/typed.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../resources/system/controller_wait.ts";
import type { Stop } from "./wait.ts";

/** The command may be the remedy of a late operation, so the server gets this long to see progress. */
export const DEADLINE_GRACE_MS = 30_000;

/** The stop for an exceeded deadline of a cluster, if it names this resource. */
export async function findLateness(
  state: State,
  { cluster, type, id }: { readonly cluster: string; readonly type: Kind; readonly id: string },
  describe: (reason: string) => string,
): Promise<Stop | undefined> {
  const waits = await findResources(
    state,
    ControllerWait,
    selectionOf({ [LABEL_ITEM_ID]: cluster }),
  );
  const late = waits.find(({ spec: { code, blockers } }) =>
    code === RolloutReason.ProgressDeadlineExceeded.code &&
    blockers.some((ref) => ref.type === type.type && ref.id === id)
  );
  return late && { message: describe(late.spec.reason), graceMs: DEADLINE_GRACE_MS };
}
