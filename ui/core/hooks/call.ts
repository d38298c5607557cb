// SPDX-License-Identifier: AGPL-3.0-or-later

/** Hooks for the results of API calls. @module */

import { useEffect, useMemo, useState } from "react";
import { systemClock } from "../../../base/clock.ts";
import type { Api } from "../connection/api.ts";
import { failed, LOADING, type Remote } from "../connection/remote.ts";
import { useHost, useStore } from "./host.ts";
import { useAnswer } from "./topic.ts";
import { codeOf } from "../../../base/errors.ts";

/**
 * Returns the result of an API call. Repeats the call after a reconnect or an applied change, and
 * with `readsHistory` after the change of any client. A stream passes each reply to `show`.
 */
export function useCall<T>(
  call: (api: Api, signal: AbortSignal, show: (value: T) => void) => Promise<T>,
  deps: readonly unknown[],
  { everyMs, readsHistory }: {
    readonly everyMs?: number | undefined;
    readonly readsHistory?: true;
  } = {},
): Remote<T> {
  const { api, live, applied } = useHost();
  const { returns } = useStore(live.link);
  const changes = useStore(applied);
  const lastChange =
    useAnswer(readsHistory && { case: "lastChange", value: true }, (one) => one.value).value;
  const [attempt, setAttempt] = useState(0);
  const question = useMemo(() => ({}), deps);
  const [last, setLast] = useState<{ question?: object; answer: Remote<T> }>({ answer: LOADING });
  useEffect(() => {
    const end = new AbortController();
    const retry = (): void => setAttempt((before) => before + 1);
    let timer: ReturnType<typeof setInterval> | undefined;
    const settle = (answer: (before: T | undefined) => Remote<T>): void => {
      if (end.signal.aborted) return;
      setLast((before) => ({
        question,
        answer: answer(before.question === question ? before.answer.value : undefined),
      }));
      if (everyMs === undefined) return;
      timer = setInterval(() => {
        if (!document.hidden && live.link.get().status === "online") retry();
      }, everyMs);
    };
    const show = (value: T): void => settle(() => ({ value, status: "ready", retry }));
    Promise.resolve().then(() => call(api, end.signal, show)).then(
      show,
      (error) => settle((before) => failed(before, error, retry)),
    );
    return () => {
      end.abort();
      clearInterval(timer);
    };
  }, [question, attempt, returns, changes, lastChange, everyMs]);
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
