// SPDX-License-Identifier: AGPL-3.0-or-later

/** Events for tests and benchmarks. @module */

import type { Stored } from "../history/event_encoding.ts";
import type { EventPages } from "../history/event_pages.ts";
import { type Draft, storedOf } from "./draft.ts";

/** An event of the cluster "a", unless `more` says otherwise. */
export function sampleEvent(text: string, timeMs: number, more: Partial<Draft> = {}): Stored {
  const draft = { kind: "drain", reason: "Sample", cluster: "a", text, timeMs, ...more } as const;
  return storedOf(draft, { rows: new Map(), secretsOf: () => [] });
}

/** The texts of all events, oldest first. */
export function textsOf(pages: EventPages): string[] {
  return pages.batches().flatMap((batch) => batch.read(() => true))
    .sort((a, b) => a.event.timeMs - b.event.timeMs || (a.event.id < b.event.id ? -1 : 1))
    .map(({ event, operatorText }) => operatorText || event.text);
}
