// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the pages of the history that have expired or exceed a limit. @module */

/** What a page counts for. */
export interface PageSize {
  readonly id: string;
  /** The pages of one quota displace only each other. */
  readonly quota: string;
  readonly count: number;
  readonly bytes: number;
  /** When the page expires. */
  readonly endMs: number;
}

/** The limits of each quota, and the size of all quotas together. */
export interface PageLimits {
  readonly count: number;
  readonly bytes: number;
  readonly totalBytes: number;
}

/**
 * The pages to remove, and when the next of the others expires.
 *
 * @param pages Within each quota, the newest first.
 */
export function findSurplus(
  pages: readonly PageSize[],
  limits: PageLimits,
  nowMs: number,
): { readonly ids: string[]; readonly nextMs: number } {
  const used = new Map<string, { count: number; bytes: number }>();
  const kept: { readonly page: PageSize; readonly newerBytes: number }[] = [];
  const ids: string[] = [];
  for (const page of pages) {
    const { count, bytes } = used.get(page.quota) ?? { count: 0, bytes: 0 };
    if (count < limits.count && bytes < limits.bytes && page.endMs > nowMs) {
      kept.push({ page, newerBytes: bytes });
    } else ids.push(page.id);
    used.set(page.quota, { count: count + page.count, bytes: bytes + page.bytes });
  }
  // Over the total limit all quotas shrink to the same size, so a small history stays whole.
  let [total, nextMs] = [0, Infinity];
  for (const { page } of kept.sort((a, b) => a.newerBytes - b.newerBytes)) {
    total += page.bytes;
    if (total > limits.totalBytes) ids.push(page.id);
    else nextMs = Math.min(nextMs, page.endMs);
  }
  return { ids, nextMs };
}
