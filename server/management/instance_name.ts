// SPDX-License-Identifier: AGPL-3.0-or-later

import { isIP } from "node:net";

/** What contexts in the files of clients begin with: two servers must not overwrite each other's. */
export function instanceNameOf(apiUrl: string): string {
  const { hostname } = new URL(apiUrl);
  const isNameless = hostname === "localhost" || hostname.startsWith("[") || isIP(hostname) !== 0;
  return isNameless ? "batuta" : hostname;
}
