// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The wait of every command. It ends when its goal is reached, when a person is needed, or when the
 * time is over, and outlasts a restart of the server. It handles no signal: Ctrl-C ends the process,
 * so that a script ends too, and the server continues.
 *
 * @module
 */

import type { Awaitable } from "../../lib/base/awaitable.ts";
import { systemClock } from "../../lib/base/clock.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Frames, isServerAway } from "./live_view.ts";
import { watchedFrames } from "./watched_state.ts";

/** What a command waits for. */
export interface Goal<View> {
  readonly untilMs: number;
  /** Throws if the goal can no longer be reached; with `aborted` after a cancellation. */
  isReached(view: View): Awaitable<boolean>;
  /** Why the goal needs a person; absent if waiting may help. */
  findStop?(view: View): Awaitable<Stop | undefined>;
}

/** A reason to end a wait early. */
export interface Stop {
  readonly message: string;
  /** How long it must last; by default as long as a retry takes to clear an earlier failure. */
  readonly graceMs?: number;
}

/** How a wait has ended. */
export interface Ending<View> {
  readonly outcome: "reached" | "stopped" | "timedOut";
  readonly view: View;
  /** The message of the stop. */
  readonly cause: string;
}

/** Where a wait looks. */
export interface Source<View> {
  readonly frames: Frames<View>;
  /** Receives every frame that has changed, and the last one. */
  display?(view: View, isLast: boolean): void;
  /** A fresh view, for frames that may lag. No stop counts if it is absent. */
  reread?(): Promise<View | undefined>;
}

const GRACE_MS = 3_000;
const RECONNECT_MS = 1_000;

/** Follows the frames until the wait ends. */
export async function follow<View>(
  { frames, display, reread }: Source<View>,
  goal: Goal<View>,
): Promise<Ending<View>> {
  let lastOkMs = Date.now();
  let shown: View | undefined;
  let wasAway = false;
  const end = (outcome: Ending<View>["outcome"], view: View, cause = ""): Ending<View> => {
    shown = view;
    return { outcome, view, cause };
  };
  const look = async (view: View, isChanged: boolean): Promise<Ending<View> | undefined> => {
    if (await goal.isReached(view)) return end("reached", view);
    if (Date.now() >= goal.untilMs) return end("timedOut", view);
    if (isChanged) display?.(view, false);
    const stop = await goal.findStop?.(view);
    if (stop !== undefined && Date.now() - lastOkMs <= (stop.graceMs ?? GRACE_MS)) return undefined;
    lastOkMs = Date.now();
    const fresh = stop && (reread ? await reread() : view);
    const cause = fresh && (await goal.findStop?.(fresh))?.message;
    return fresh && cause !== undefined ? end("stopped", fresh, cause) : undefined;
  };
  try {
    for await (const { view, isChanged } of frames) {
      try {
        const ending = await look(shown = view, isChanged);
        if (ending !== undefined) return ending;
        wasAway = false;
      } catch (error) {
        if (!isServerAway(error)) throw error;
        // Without this, the last step would seem to go on while nothing happens.
        if (!wasAway) console.error("batuta: the server is unreachable; waiting for it");
        wasAway = true;
        if (Date.now() >= goal.untilMs) return end("timedOut", view);
        await systemClock.sleep(RECONNECT_MS);
        lastOkMs = Date.now();
      }
    }
  } finally {
    // The display must also end after an error, or its timer would keep writing.
    if (shown !== undefined) display?.(shown, true);
  }
  throw new TypeError("The frames of a watch have ended without an error");
}

/** A goal that reads resources. Its state watches what it has read, so a repetition makes no call. */
export interface StateGoal<T = true> extends Omit<Goal<State>, "isReached"> {
  /** Like that of any goal, but may return a result. */
  isReached(state: State): Awaitable<T | false | undefined>;
  /** The error's message when the time is over. */
  readonly timeout: string | (() => string);
  /** How often to look while no resource changes, for a goal that makes other calls. */
  readonly everyMs?: number;
}

/** Returns the result of the goal, and throws unless it is reached. */
export async function waitFor<T>(state: State, goal: StateGoal<T>): Promise<T> {
  let result: T | false | undefined;
  const { outcome, cause } = await follow({ frames: watchedFrames(state, goal.everyMs) }, {
    ...goal,
    isReached: async (view) => Boolean(result = await goal.isReached(view)),
  });
  if (result) return result;
  if (outcome === "stopped") throw new CodedError("failedPrecondition", cause);
  const { timeout } = goal;
  throw new CodedError("deadlineExceeded", typeof timeout === "string" ? timeout : timeout());
}

/** The message of a timeout. `subject` starts a sentence, such as "The reboot". */
export function unfinished(subject: string, command?: string): string {
  const see = command === undefined ? "" : `; see "${command}"`;
  return `${subject} did not finish in time; it continues on the server${see}`;
}
