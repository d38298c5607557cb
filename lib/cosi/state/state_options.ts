// SPDX-License-Identifier: AGPL-3.0-or-later

/** The options of the in-process state. @module */

import type { Clock } from "../../base/clock.ts";
import type { Logger } from "../../base/log.ts";
import type { HistoryLimits } from "./history.ts";
import type { Store } from "./store.ts";

export interface StateOptions {
  /** The storage backend. It is closed together with the state. */
  readonly store: Store;
  /** Whether the resources of a type live in memory only. */
  readonly isEphemeral?: (type: string) => boolean;
  /** Whether a writer may defer changes of a type (`write_outage.ts`); true by default. */
  readonly isDeferrable?: (type: string) => boolean;
  readonly clock?: Clock;
  readonly log?: Logger;
  /** The limits of the event history of each kind. */
  readonly history?: Partial<HistoryLimits>;
  /** The memory budget for the backlogs of slow watches, 0 by default. Beyond it, a watch fails. */
  readonly backlogBytes?: number;
  /** Called once when the store fails permanently. The process should then restart. */
  readonly onFailure?: (error: unknown) => void;
}
