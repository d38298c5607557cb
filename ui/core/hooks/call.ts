// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks for the results of API calls. @module */

import { useEffect, useMemo, useState } from "react";
import { systemClock } from "../../../lib/base/clock.ts";
import type { Api } from "../connection/api.ts";
import type { Topic } from "../connection/live.ts";
import { failed, LOADING, type Remote } from "../connection/remote.ts";
import { useHost, useStore } from "./host.ts";
import { useAnswer } from "./topic.ts";
import { codeOf } from "../../../lib/base/errors.ts";

/** The options of a call that reads the change history. */
export const READS_HISTORY = { repeatOn: { case: "lastChange", value: true } } as const;

/**
 * Returns the result of an API call. Repeats the call after a reconnect or an applied change, and
 * at each update of the subscription `repeatOn`. A stream passes each reply to `show`.
 */
export function useCall<T>(
  call: (api: Api, signal: AbortSignal, show: (value: T) => void) => Promise<T>,
  deps: readonly unknown[],
  { repeatOn }: { readonly repeatOn?: Topic<unknown>["what"] } = {},
): Remote<T> {
  const { api, live, applied } = useHost();
  const { returns } = useStore(live.link);
  const changes = useStore(applied);
  const update =
    useAnswer(repeatOn, ({ value }) => typeof value === "bigint" ? value : undefined).value;
  const [attempt, setAttempt] = useState(0);
  const question = useMemo(() => ({}), deps);
  const [last, setLast] = useState<{ question?: object; answer: Remote<T> }>({ answer: LOADING });
  useEffect(() => {
    const end = new AbortController();
    const retry = (): void => setAttempt((before) => before + 1);
    const settle = (answer: (before: T | undefined) => Remote<T>): void => {
      if (end.signal.aborted) return;
      setLast((before) => ({
        question,
        answer: answer(before.question === question ? before.answer.value : undefined),
      }));
    };
    const show = (value: T): void => settle(() => ({ value, status: "ready", retry }));
    Promise.resolve().then(() => call(api, end.signal, show)).then(
      show,
      (error) => settle((before) => failed(before, error, retry)),
    );
    return () => end.abort();
  }, [question, attempt, returns, changes, update]);
  return last.question === question ? last.answer : LOADING;
}

const REOPEN_MS = 5_000;

/** Returns the latest reply of a streaming call, also while the server is away. */
export function useWatch<T>(open: (api: Api, signal: AbortSignal) => AsyncIterable<T>): Remote<T> {
  return useCall<T>(async (api, signal, show) => {
    for (let hasReply = false;; await systemClock.sleep(REOPEN_MS, signal)) {
      signal.throwIfAborted();
      try {
        for await (const reply of open(api, signal)) {
          hasReply = true;
          show(reply);
        }
      } catch (error) {
        if (!hasReply || !["unavailable", "unimplemented"].includes(codeOf(error) ?? "")) {
          throw error;
        }
      }
    }
  }, []);
}
