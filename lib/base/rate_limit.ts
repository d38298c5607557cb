// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A token-bucket rate limiter with one bucket per source, such as a client address. It uses no
 * timers.
 *
 * @module
 */

import { LRUCache } from "lru-cache";
import type { Clock } from "./clock.ts";

export interface RateLimitOptions {
  /** The number of requests that an idle source may make at once. */
  readonly burst: number;
  readonly perSecond: number;
  /** The maximum number of buckets; the least recently used one is dropped first. */
  readonly sources: number;
  readonly clock: Clock;
}

interface Bucket {
  tokens: number;
  filledMs: number;
}

/** Returns a function that says whether a source may make a request now, and counts it if so. */
export function createRateLimit(
  { burst, perSecond, sources, clock }: RateLimitOptions,
): (source: string) => boolean {
  const buckets = new LRUCache<string, Bucket>({ max: sources });
  return (source) => {
    const nowMs = clock.nowMs();
    const bucket = buckets.get(source) ?? { tokens: burst, filledMs: nowMs };
    buckets.set(source, bucket);
    const earned = Math.max(0, nowMs - bucket.filledMs) * perSecond / 1000;
    bucket.tokens = Math.min(burst, bucket.tokens + earned);
    bucket.filledMs = nowMs;
    if (bucket.tokens < 1) return false;
    bucket.tokens -= 1;
    return true;
  };
}
