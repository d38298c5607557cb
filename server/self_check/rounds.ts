// SPDX-License-Identifier: AGPL-3.0-or-later

/** Repeats the checks of the server itself, and streams their findings. @module */

import { isDeepStrictEqual } from "node:util";
import type { Fault } from "../../controllers/fleet/system/server_fault.ts";
import { alignedPauseMs, type Clock } from "../../lib/base/clock.ts";
import type { Observation } from "../../lib/cosi/observation.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { MessageQueue } from "../../lib/rpc/stream/message_queue.ts";
import { ClusterReason } from "../../resources/reasons/cluster.ts";
import { ServerFault } from "../../resources/system/server.ts";

/** Looks for one kind of fault. */
export interface SelfCheck {
  /** The pause after a passed check. A jump of the clock ends it. */
  readonly everyMs: number;
  /** A fault is reported when this many rounds in a row have found it. */
  readonly rounds: number;
  /** Its fault can block joins, so after a start, reboots wait until it has passed or reported one. */
  readonly mayBlockJoins?: boolean;
  /** `unknown` ends no reported fault. After it, as after a fault, the next round checks again. */
  run(signal: AbortSignal): Verdict | Promise<Verdict>;
}

/** The result of a check. */
export type Verdict = Fault | "passed" | "unknown";

/** The time between two rounds. */
export const ROUND_MS = 10_000;

const JUMP_MS = 60_000;

const UNCHECKED: Fault = {
  reason: ClusterReason.WaitingForDependency("the server to check its DNS name and certificate"),
  machines: [],
  blocksJoins: true,
};

/** Whether the checks that hold reboots after a start are still undecided. */
export function isUnchecked(state: StateView): boolean {
  return state.peek(refOf(ServerFault, UNCHECKED.reason.code)) !== undefined;
}

/** Runs each check in a loop of its own, because a lookup may hang. */
export async function* observeFaults(
  checks: readonly SelfCheck[],
  clock: Clock,
  signal: AbortSignal,
): AsyncGenerator<Observation<Fault>> {
  const stop = new AbortController();
  const until = AbortSignal.any([signal, stop.signal]);
  const changes = new MessageQueue<Observation<Fault>>({});
  const unchecked = new Set(checks.filter(({ mayBlockJoins }) => mayBlockJoins));
  const id = UNCHECKED.reason.code;
  if (unchecked.size > 0) changes.push({ kind: "observed", id, value: UNCHECKED });
  changes.push({ kind: "complete" });
  const run = (check: SelfCheck): Promise<void> =>
    repeat(check, clock, until, (each) => changes.push(each), () => {
      if (unchecked.delete(check) && unchecked.size === 0) changes.push({ kind: "gone", id });
    });
  Promise.all(checks.map(run))
    .then(() => changes.end(), (error) => changes.fail(error));
  try {
    yield* changes;
  } finally {
    stop.abort();
  }
}

async function repeat(
  check: SelfCheck,
  clock: Clock,
  signal: AbortSignal,
  report: (change: Observation<Fault>) => void,
  onDecided: () => void,
): Promise<void> {
  let reported: Fault | undefined;
  let failures = 0;
  while (!signal.aborted) {
    const verdict = await check.run(signal);
    const fault = typeof verdict === "string" ? undefined : verdict;
    failures = fault ? failures + 1 : 0;
    const isConfirmed = reported !== undefined || failures >= check.rounds;
    const found: Fault | undefined = verdict !== "passed" && isConfirmed
      ? fault ?? reported
      : undefined;
    if (found && !isDeepStrictEqual(found, reported)) {
      report({ kind: "observed", id: found.reason.code, value: found });
    }
    if (reported && !found) report({ kind: "gone", id: reported.reason.code });
    // A fault counts a round after its report, so that it is stored before the other hold ends.
    if (verdict === "passed" || reported) onDecided();
    reported = found;
    await pause(verdict === "passed" ? check.everyMs : ROUND_MS, clock, signal);
  }
}

async function pause(ms: number, clock: Clock, signal: AbortSignal): Promise<void> {
  for (let leftMs = ms; leftMs > 0 && !signal.aborted; leftMs -= ROUND_MS) {
    const beforeMs = clock.nowMs();
    await clock.sleep(alignedPauseMs(beforeMs, ROUND_MS), signal);
    if (Math.abs(clock.nowMs() - beforeMs) > JUMP_MS) return;
  }
}
