// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records when the conditions of a scan start and end. The open conditions are stored with the
 * events, so a restart repeats no start.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { plainLine } from "../../../controllers/fleet/notifications/findings.ts";
import { OpenConditionSchema } from "../../../proto/gen/batuta/history_pb.ts";
import type { EventPages } from "../history/event_pages.ts";
import { type Condition, conditionsOf, endOf, outcomeOf, type Scanned } from "./condition_text.ts";
import { storedOf, type Wording } from "./draft.ts";
import { FORMER_ROLLOUT_KEY } from "./rollouts.ts";

/** A problem becomes an event when it has lasted this long, and so does its end. @limit Server */
export const EVENT_DELAY_MS = 15_000;
/** After a start, the problems of the previous process need this long to be found again. */
const REDISCOVERY_MS = 120_000;
const MAX_TEXT_LENGTH = 160;

/** Compares scans with the open conditions. */
export class ConditionTracker {
  readonly #pages: EventPages;
  /** Since when a condition has differed from its record, by cluster and key. */
  #differsSinceMs = new Map<string, number>();
  /** The conditions of the previous process that this one has not seen. */
  readonly #inherited = new Set<string>();

  constructor(pages: EventPages) {
    this.#pages = pages;
    for (const [cluster, open] of pages.conditions) {
      for (const key of open.keys()) this.#inherited.add(`${cluster} ${key}`);
    }
  }

  /**
   * Records the events of a scan, and returns whether others are about to become due.
   *
   * @param since When all machines were observed, and all resources checked; `Infinity` before.
   */
  track(
    scanned: Scanned,
    wording: Wording,
    nowMs: number,
    since: { readonly observedMs: number; readonly resyncedMs: number },
  ): boolean {
    const { observedMs, resyncedMs } = since;
    const pages = this.#pages;
    const [previous, pending] = [this.#differsSinceMs, new Map<string, number>()];
    const present = new Set<string>();
    for (const condition of conditionsOf(scanned)) {
      const { key, revision, start: { cluster }, atMs, isExpected, isDelayed } = condition;
      const name = `${cluster} ${key}`;
      present.add(name);
      this.#inherited.delete(name);
      if (isExpected || pages.conditions.get(cluster)?.get(key)?.revision === revision) continue;
      const sinceMs = previous.get(name) ?? nowMs;
      const isDue = !isDelayed || nowMs - sinceMs >= EVENT_DELAY_MS && observedMs <= nowMs;
      if (isDue) this.#start(condition, wording, atMs ?? sinceMs);
      else pending.set(name, sinceMs);
    }
    for (const [cluster, conditions] of pages.conditions) {
      for (const [key, open] of conditions) {
        const name = `${cluster} ${key}`;
        if (present.has(name)) continue;
        if (key === FORMER_ROLLOUT_KEY) {
          pages.close(cluster, key);
          continue;
        }
        const sinceMs = previous.get(name) ?? nowMs;
        const outcome = outcomeOf(scanned, cluster, open);
        const isUnconfirmed = this.#inherited.has(name) &&
          nowMs < Math.max(observedMs, resyncedMs) + REDISCOVERY_MS;
        if (!outcome && (isUnconfirmed || nowMs - sinceMs < EVENT_DELAY_MS)) {
          pending.set(name, sinceMs);
          continue;
        }
        const end = outcome
          ? { ...outcome, timeMs: sinceMs }
          : endOf(scanned.facts, cluster, open, sinceMs);
        pages.close(cluster, key);
        this.#inherited.delete(name);
        if (end !== undefined) pages.add(storedOf(end, wording));
      }
    }
    this.#differsSinceMs = pending;
    return pending.size > 0;
  }

  #start({ key, subject, group, revision, start }: Condition, wording: Wording, timeMs: number) {
    const stored = storedOf({ ...start, timeMs }, wording);
    const { cluster, reason, kind, machine, text } = stored.event;
    const open = create(OpenConditionSchema, {
      ...{ key, subject, group, revision, reason, kind, machine },
      sinceMs: timeMs,
      role: stored.role,
      text: plainLine(text, MAX_TEXT_LENGTH),
    });
    if (this.#pages.open(cluster, open) && timeMs > this.#pages.oldestMs) this.#pages.add(stored);
  }
}
