// SPDX-License-Identifier: AGPL-3.0-or-later

import { isIP } from "node:net";

/**
 * The prefix of context names in client config files, so that two servers do not overwrite each
 * other's contexts.
 */
export function instanceNameOf(apiUrl: string): string {
  const { hostname } = new URL(apiUrl);
  const isNameless = hostname === "localhost" || hostname.startsWith("[") || isIP(hostname) !== 0;
  return isNameless ? "batuta" : hostname;
}
