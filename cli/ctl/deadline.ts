// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the commands that wait on one resource whether it has exceeded its progress deadline. @module */

import type { Resource, ResourceType } from "../../lib/cosi/resource.ts";
import { RolloutReason } from "../../resources/reasons/rollout.ts";
import type { ControllerWait } from "../../resources/system/controller_wait.ts";

/** The message of the exceeded deadline among the waits of a cluster, if it names this resource. */
export function findLateness(
  waits: Iterable<Resource<typeof ControllerWait>>,
  { type }: ResourceType,
  id: string,
): string | undefined {
  return [...waits].find(({ spec: { code, blockers } }) =>
    code === RolloutReason.ProgressDeadlineExceeded.code &&
    blockers.some((ref) => ref.type === type && ref.id === id)
  )?.spec.reason;
}

/** The command may be the remedy of a late operation, so the server gets this long to see progress. */
export const DEADLINE_GRACE_MS = 30_000;
