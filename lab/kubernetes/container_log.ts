// SPDX-License-Identifier: AGPL-3.0-or-later

/** The log of an emulated container, which writes a line each second. @module */

import { systemClock } from "../../lib/base/clock.ts";
import type { KubernetesReply } from "./messages.ts";

/** A container that has started. */
export interface LoggingContainer {
  readonly image: string;
  readonly node: string;
  readonly startedMs: number;
  /** What it wrote before it exited. Absent while it runs. */
  readonly lastWords?: string | undefined;
}

const LOG_EVERY_MS = 1_000;
/** The number of log lines that are kept. Older lines count as rotated. */
const KEPT_LINES = 1_000;

/** Answers a request for a log, with the parameters `tailLines` and `follow`. */
export function answerLog(
  { image, node, startedMs, lastWords }: LoggingContainer,
  query: URLSearchParams,
  isRunning: () => boolean,
  nowMs: () => number = Date.now,
): KubernetesReply {
  const ending = lastWords?.split("\n");
  const lineAt = (index: number): string =>
    index === 0 ? `emulating ${image} on ${node}` : ending?.[index - 1] ?? `running for ${index} s`;
  const written = (): number =>
    1 + (ending?.length ?? Math.floor((nowMs() - startedMs) / LOG_EVERY_MS));
  const tail = Math.min(KEPT_LINES, Number(query.get("tailLines") ?? KEPT_LINES));
  let next = Math.max(0, written() - tail);
  const newLines = (): string => {
    let text = "";
    while (next < written()) text += `${lineAt(next++)}\n`;
    return text;
  };
  const head = { status: 200, contentType: "text/plain" };
  if (query.get("follow") !== "true" || ending) return { ...head, body: newLines() };
  const gone = new AbortController();
  const body = new ReadableStream<string>({
    pull: async (controller) => {
      while (next >= written() && !gone.signal.aborted) {
        await systemClock.sleep(LOG_EVERY_MS / 4, gone.signal);
      }
      if (gone.signal.aborted) return;
      if (isRunning()) controller.enqueue(newLines());
      else controller.close();
    },
    cancel: () => gone.abort(),
  });
  return { ...head, body };
}
