// SPDX-License-Identifier: AGPL-3.0-or-later

/** One address for each view. @module */

import { createCell } from "../../core/connection/store.ts";
import type { HostOptions } from "../../core/hooks/host.ts";

const PREFIX = "/ui";
/** Browsers refuse a page that rewrites its address at the rate of a held key. */
const REWRITE_MS = 120;

/** The address bar as a store, and the ways to change it. */
export function followAddress(): Pick<HostOptions, "address" | "navigate" | "href"> {
  const read = (): string => (location.pathname.slice(PREFIX.length) || "/") + location.search;
  const address = createCell(read());
  let isPausing = false;
  const rewrite = (): void => {
    isPausing = new URL(PREFIX + address.get(), location.href).href !== location.href;
    if (!isPausing) return;
    history.replaceState(null, "", PREFIX + address.get());
    setTimeout(rewrite, REWRITE_MS);
  };
  addEventListener("popstate", () => address.set(read()));
  return {
    address,
    href: (to) => PREFIX + to,
    navigate(to, { replace = false } = {}) {
      if (to === address.get()) return;
      if (!replace) {
        rewrite();
        history.pushState(null, "", PREFIX + to);
      }
      address.set(to);
      if (!isPausing) rewrite();
    },
  };
}

/** The values for the stars of a pattern, if the path fits it. */
export function matchPath(pattern: string, path: string): string[] | undefined {
  try {
    return new RegExp(`^${pattern.replaceAll("*", "([^/]+)")}/?$`).exec(path)?.slice(1).map(
      decodeURIComponent,
    );
  } catch {
    // A broken percent sign names nothing.
    return undefined;
  }
}
