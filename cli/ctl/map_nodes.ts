// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes a call for each of many nodes, without a round trip for each. @module */

const CONCURRENT_NODES = 32;

/** Runs `work` for all nodes, a limited number at a time. */
export async function mapNodes<T, R>(
  items: readonly T[],
  work: (item: T) => Promise<R>,
): Promise<R[]> {
  const results: R[] = [];
  for (let start = 0; start < items.length; start += CONCURRENT_NODES) {
    // No call may still run when an error is reported.
    const batch = await Promise.allSettled(items.slice(start, start + CONCURRENT_NODES).map(work));
    for (const outcome of batch) {
      if (outcome.status === "rejected") throw outcome.reason;
      results.push(outcome.value);
    }
  }
  return results;
}
