// SPDX-License-Identifier: AGPL-3.0-or-later

import type { Backends } from "./backends.ts";
import type { Bell } from "./cluster/bell.ts";
import type { Presence } from "./cluster/presence.ts";
import type { Counters } from "./counters.ts";
import type { Seal } from "./ledger/seal.ts";
import type { Exchange } from "./links/exchange.ts";
import type { Ssh } from "./links/ssh.ts";

/** What work on hosts, incarnations and runs needs. */
export interface Fleet extends Backends {
  readonly seal: Seal;
  readonly presence: Presence;
  readonly exchange: Exchange;
  readonly ssh: Ssh;
  readonly counters: Counters;
  /** Rung when a run has no driver yet. */
  readonly newRuns: Bell;
  /** Aborts when the instance stops. */
  readonly signal: AbortSignal;
}
