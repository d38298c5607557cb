// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates and normalizes a host's ID (SID), which is its fully qualified domain name. The agent
 * and the Keeper must normalize it the same way.
 *
 * @module
 */

import { isDnsLabel } from "../../../lib/lang/dns_label.ts";

export const SID_FORM = 'the full domain name of the host, such as "web-1.example.org"';

/**
 * Returns the SID in lower case without a trailing dot, or `undefined` if it is invalid, a short
 * name or an IP address.
 */
export function parseSid(text: string): string | undefined {
  const sid = text.trim().toLowerCase().replace(/\.$/, "");
  const labels = sid.split(".");
  return sid.length <= 253 && labels.length > 1 && labels.every(isDnsLabel) &&
      !/\.\d+$/.test(sid)
    ? sid
    : undefined;
}
