// SPDX-License-Identifier: AGPL-3.0-or-later

/** Loads the pages of a Kubernetes list, and keeps short lists up to date. @module */

import { useEffect, useRef } from "react";
import type { Api } from "../../core/connection/api.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useCall } from "../../core/hooks/call.ts";

/** The rows that are loaded, or those of one page. */
export interface Rows<R> {
  readonly rows: readonly R[];
  /** Empty after the last page. */
  readonly nextPageToken: string;
  /** The number of further rows; 0 if it is unknown. */
  readonly remaining?: number;
}

/** The most pages of a list, each of up to 500 rows. */
export const MAX_PAGES = 20;

const REFRESH_MS = 10_000;

/** Repeats a finished call every few seconds while the page is visible. */
export function useRefresh({ status, retry }: Remote<unknown>, isOn = true): void {
  useEffect(() => {
    if (!isOn || status !== "ready") return;
    const timer = setInterval(() => {
      if (document.hidden) return;
      // The result starts the next timer, so a slow call is never interrupted.
      clearInterval(timer);
      retry();
    }, REFRESH_MS);
    return () => clearInterval(timer);
  }, [isOn, status, retry]);
}

/**
 * Returns the rows of the first `pages` pages, which appear as they arrive. A list that needs more
 * than one request is not refreshed, to spare the cluster.
 */
export function usePages<R>(
  load: (api: Api, pageToken: string, signal: AbortSignal) => Promise<Rows<R>>,
  deps: readonly unknown[],
  pages: number,
): Remote<Rows<R> & { readonly isLoading: boolean; readonly pages: number }> {
  const key = JSON.stringify(deps);
  const shown = useRef({ key, rows: 0 });
  const remote = useCall<Rows<R> & { isLoading: boolean; pages: number }>(
    async (api, signal, show) => {
      if (shown.current.key !== key) shown.current = { key, rows: 0 };
      let list: Rows<R> = { rows: [], nextPageToken: "" };
      for (let count = 1;; count++) {
        const page = await load(api, list.nextPageToken, signal);
        list = { ...page, rows: list.rows.concat(page.rows) };
        const isLoading = list.nextPageToken !== "" && count < pages;
        // During a refresh, the table keeps its rows until there are as many new ones.
        if (isLoading && list.rows.length < shown.current.rows) continue;
        shown.current.rows = list.rows.length;
        if (!isLoading) return { ...list, isLoading, pages: count };
        show({ ...list, isLoading, pages: count });
      }
    },
    [key],
  );
  const { value, retry } = remote;
  const needsMore = remote.status === "ready" && value !== undefined && !value.isLoading &&
    value.nextPageToken !== "" && value.pages < pages;
  useEffect(() => void (needsMore && retry()), [needsMore]);
  useRefresh(remote, value?.pages === 1 && !value.isLoading && !needsMore);
  return remote;
}
