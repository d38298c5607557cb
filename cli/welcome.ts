// SPDX-License-Identifier: AGPL-3.0-or-later

/** The start-up messages of a server: the URL of the web interface, and how to log in. @module */

import { loginArguments } from "../access/sign_in/ca_fingerprint.ts";
import type { Secret } from "../lib/base/redact.ts";

/** Login instructions. Print them to standard output, not the log, because the link is a secret. */
export function describeLogin(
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

/** Returns the URL of the web interface, or the reason why it is disabled. */
export function describeUi({ uiUrl }: { readonly uiUrl: string | undefined }): string {
  return `web interface: ${
    uiUrl ?? "disabled, because the API is reachable from other hosts and auth.enabled is false"
  }`;
}
