// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets validation rules read a state. @module */

import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import type { StateLookups } from "../../resources/rules.ts";

/** @param committed The stored state, if `state` is an overlay. */
export function lookupsOf(state: StateView, committed: StateView = state): StateLookups {
  return {
    find: (type, id) => peekResource(state, type, id),
    list: (type, labels) => listResources(state, type, labels),
    isLeaving: ({ namespace, type }, id) =>
      state.peek({ namespace, type, id })?.metadata.phase === "tearingDown" ||
      committed.isRemovalPending?.({ namespace, type, id }) === true,
  };
}
