// SPDX-License-Identifier: AGPL-3.0-or-later

/** How a run ends before it has succeeded, and its waits, which such an end cuts short. @module */

import type { Clock } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";

/** The code 2 is that of invalid usage. */
export const APPLY_EXIT = { passed: 0, stopped: 1, impossible: 3, interrupted: 130 } as const;

/** Ends a run. Its message is the last line of the output. */
export class Ending extends Error {
  constructor(
    readonly exitCode: number,
    message: string,
    /** The cause of a stop, after which the same files need `--retry`. */
    readonly stop?: string,
  ) {
    super(message);
  }
}

/** Nothing was changed, because the files or the cluster do not permit it. */
export function refused(reason: string): Ending {
  return new Ending(APPLY_EXIT.stopped, `Refused: ${reason}`);
}

/** A rollout has failed, or needs a decision. */
export function stopped(cause: string): Ending {
  return new Ending(APPLY_EXIT.stopped, `Stopped: ${cause}`, cause);
}

/** The same command may work later. */
export function impossible(message: string): Ending {
  return new Ending(APPLY_EXIT.impossible, message);
}

export function interrupted(): Ending {
  return new Ending(APPLY_EXIT.interrupted, "Interrupted: the same command continues.");
}

/** The time of a run. */
export interface Timing {
  readonly clock: Clock;
  /** Aborts when the run must end at once, with the error that ends it. */
  readonly signal: AbortSignal;
}

/** Sleeps, and throws if the run has ended. */
export async function pause({ clock, signal }: Timing, ms: number): Promise<void> {
  await clock.sleep(ms, signal);
  signal.throwIfAborted();
}

/** Returns whether the condition was met in time. */
export async function waitUntil(
  timing: Timing,
  limitMs: number,
  isMet: () => boolean | Promise<boolean>,
  pollMs = 100,
): Promise<boolean> {
  const endMs = timing.clock.nowMs() + limitMs;
  while (!await isMet()) {
    if (timing.clock.nowMs() >= endMs) return false;
    await pause(timing, pollMs);
  }
  return true;
}

/** Returns the error of a failed call in place of its result. A bug still throws. */
export async function attempt<T>(call: Promise<T>): Promise<T | Error> {
  try {
    return await call;
  } catch (error) {
    if (codeOf(error) === undefined || !(error instanceof Error)) throw error;
    return error;
  }
}
