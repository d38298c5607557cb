// SPDX-License-Identifier: AGPL-3.0-or-later

/** A guarded clock whose system time a test can set. @module */

import { systemClock } from "./clock.ts";
import { CONFIRM_MS, createGuardedClock, type GuardedClock } from "./guarded_clock.ts";

/** A guarded clock with controls for tests. */
export interface WrongClock extends GuardedClock {
  /** Sets the system time this far from the real time; 0 corrects it. */
  setError(ms: number): void;
  /** Advances the simulated real time. */
  pass(ms: number): void;
}

/** Starts at the present time, with an error if one is given and otherwise already confirmed. */
export function createWrongClock(initialErrorMs?: number): WrongClock {
  const startMs = Date.now() - (initialErrorMs === undefined ? CONFIRM_MS : 0);
  let [elapsedMs, errorMs] = [0, initialErrorMs ?? 0];
  const nowMs = (): number => startMs + elapsedMs + errorMs;
  const clock = createGuardedClock({ ...systemClock, nowMs }, () => elapsedMs);
  const pass = (ms: number): void => {
    clock.bounds();
    elapsedMs += ms;
    clock.bounds();
  };
  if (initialErrorMs === undefined) pass(CONFIRM_MS);
  return { ...clock, pass, setError: (ms) => void (errorMs = ms) };
}
