// SPDX-License-Identifier: AGPL-3.0-or-later

import { parseDuration } from "../../../lib/lang/duration.ts";
import { useParam } from "../../core/hooks/host.ts";
import { useDebounced } from "../../core/hooks/debounced.ts";

/** Reads the filter from the URL. The change history and the audit log share it. */
export function useChangeFilter(): {
  search: string;
  cluster: string;
  since: string;
  sinceMs(): number;
} {
  const [[search], [since], [cluster]] = [useParam("q"), useParam("since"), useParam("cluster")];
  const seconds = parseDuration(since);
  return {
    search: useDebounced(search).trim(),
    cluster,
    since,
    sinceMs: () => seconds ? Date.now() - seconds * 1000 : 0,
  };
}
