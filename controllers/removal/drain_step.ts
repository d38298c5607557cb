// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a wipe waits for: pauses, locks, the disruption budget and the drain. @module */

import { findDisruptionWait, REMOVAL_TICKET } from "../disruption/clearance.ts";
import type { Situation } from "./step.ts";
import type { Reason } from "../../base/reason.ts";

/** Why the machine must not be wiped now. A stored step is no permission, so each reset asks again. */
export function findWipeWait({ removal, progress }: Situation): Reason | undefined {
  const { isForced, isClusterLeaving, node, disruption, refusal } = removal;
  if (isForced || isClusterLeaving) return undefined;
  const needsDrain = node !== undefined && !node.isShared && progress.resetInBoot === undefined;
  return refusal ?? (needsDrain ? findDisruptionWait(disruption, REMOVAL_TICKET) : undefined);
}
