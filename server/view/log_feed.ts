// SPDX-License-Identifier: AGPL-3.0-or-later

/** Streams a machine's kernel log to the web UI, with tokens redacted. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { longLoops } from "../../lib/cosi/state/slices.ts";
import { redactLogLine } from "../../link/logs/log_secrets.ts";
import type { MachineStore } from "../../link/logs/machine_store.ts";
import type { LogQuery } from "../../proto/gen/batuta/view_pb.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { allowLog, withReceived } from "../api/machine_logs.ts";
import { knownTokens } from "../join/known_tokens.ts";
import { type Feed, type Subscription, UpdateThrottle } from "./subscription.ts";

/** The dependencies of a log feed. */
export interface LogSource {
  readonly authorizer: Authorizer;
  readonly state: StateCore;
  readonly logs: Pick<MachineStore, "readLog">;
}

const DEFAULT_TAIL = 200;
const MAX_TAIL = 5_000;
const BATCH_LINES = 200;

/**
 * Authorizes a log query and returns its feed. Lines for a slow browser stay in the store until it
 * reads them.
 */
export function logFeed(
  { authorizer, state, logs }: LogSource,
  query: LogQuery,
  subscription: Subscription,
): Feed {
  const { caller, signal, send } = subscription;
  const machine = allowLog(authorizer, caller, query.machine);
  const tailLines = Math.min(query.tail || DEFAULT_TAIL, MAX_TAIL);
  const pacer = new UpdateThrottle();
  const lines: string[] = [];
  const caughtUp = Promise.withResolvers<void>();
  let sending = Promise.resolve();
  const flush = (): Promise<void> =>
    sending = sending.then(async () => {
      if (lines.length > 0) await send({ case: "lines", value: { lines: lines.splice(0) } });
    });
  const read = async (): Promise<void> => {
    // Follow mode does not mark the end of the existing lines, so count them first.
    let past = 0;
    for await (const _ of logs.readLog(machine, { tailLines, follow: false, signal })) past++;
    if (past === 0) caughtUp.resolve();
    for await (const line of logs.readLog(machine, { tailLines, follow: true, signal })) {
      lines.push(redactLogLine(withReceived(line), knownTokens(state, machine)));
      if (--past === 0) caughtUp.resolve();
      pacer.wake();
      await (lines.length < BATCH_LINES ? longLoops.pause() : flush());
    }
    caughtUp.resolve();
  };
  return async () => {
    await Promise.all([read(), caughtUp.promise.then(() => pacer.run(subscription, flush))]);
  };
}
