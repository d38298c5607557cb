// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a server with accounts tells whoever started it. @module */

import { loginArguments } from "../access/sign_in/authority.ts";
import type { Secret } from "../base/redact.ts";

/** How to get in; for standard output and not for the log, since the link is a secret. */
export function describeWayIn(
  server: {
    readonly url: string;
    readonly caPem: string | undefined;
    readonly adminLink: Secret | undefined;
  },
  ctl = "batuta ctl",
): string {
  const { url, caPem, adminLink } = server;
  const login = `Log in with:\n  ${ctl} ${loginArguments(url, caPem)}`;
  if (adminLink === undefined) return login;
  return `There is no Admin yet. Open this link within an hour to become the first:\n  ${adminLink.reveal()}\n${login}`;
}
