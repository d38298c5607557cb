// SPDX-License-Identifier: AGPL-3.0-or-later

/** Powers a machine off. @module */

import type { TalosSessions } from "./session.ts";
import type { ClearedTarget } from "./target.ts";

const CALL_MS = 30_000;

/** Skips Talos's own drain, so the node must be drained. Returns before the machine goes down. */
export async function shutDownMachine(
  sessions: Pick<TalosSessions, "open">,
  target: ClearedTarget,
  signal: AbortSignal,
): Promise<void> {
  await sessions.open(target).machine.shutdown({ force: true }, { signal, timeoutMs: CALL_MS });
}
