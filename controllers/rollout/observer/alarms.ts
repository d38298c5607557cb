// SPDX-License-Identifier: AGPL-3.0-or-later

/** Wakes a machine's observer when a watch of the machine or its Node reports a change. @module */

import type { Clock } from "../../../lib/base/clock.ts";

/** The events of this period cause one observation, in ms. */
const COALESCE_MS = 750;

/** Connects the watches to the controller's queue. */
export interface Alarms {
  readonly listen: (wake: (id: string) => void, signal: AbortSignal) => void;
  readonly raise: (id: string) => void;
}

/** Creates the alarms of one controller. */
export function createAlarms(clock: Pick<Clock, "sleep">): Alarms {
  const raised = new Set<string>();
  let listener: { readonly wake: (id: string) => void; readonly signal: AbortSignal } | undefined;
  return {
    listen: (wake, signal) => void (listener = { wake, signal }),
    raise: (id) => {
      if (listener === undefined || raised.has(id)) return;
      const { wake, signal } = listener;
      raised.add(id);
      void clock.sleep(COALESCE_MS, signal).then(() => {
        raised.delete(id);
        if (!signal.aborted) wake(id);
      });
    },
  };
}
