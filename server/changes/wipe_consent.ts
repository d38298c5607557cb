// SPDX-License-Identifier: AGPL-3.0-or-later

/** Starts a deletion together with the record of its consent. @module */

import { retryOnConflict } from "../../lib/base/retry.ts";
import type { Ref } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { draftOf, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../resources/cluster/machine_set.ts";
import {
  lacksConsent,
  type WipeConsent,
  withWipeRecord,
} from "../../resources/cluster/wipe_consent.ts";

/** Like `State.teardown`. A MachineSetNode gets its phase and the consent, if any, in one write. */
export function tearDownWithConsent(
  state: State & StateView,
  ref: Ref,
  consent: WipeConsent | undefined,
): Promise<boolean> {
  if (consent === undefined || ref.type !== MachineSetNode.type) return state.teardown(ref);
  return retryOnConflict(async () => {
    const node = peekResource(state, MachineSetNode, ref.id);
    const removed = node && { ...node.metadata, phase: "tearingDown" as const };
    if (!node || !removed || node.metadata.phase !== "running" && !lacksConsent(removed)) {
      return await state.teardown(ref);
    }
    const draft = draftOf(MachineSetNode, withWipeRecord(removed, consent), node);
    return (await state.update(draft)).metadata.finalizers.length === 0;
  });
}
