// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gets the OIDC ID token of the CI job in which `batuta ctl` runs. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { fetchBuffered } from "../../../lib/base/http_client.ts";

/** GitLab puts the token in a variable that the job names. GitHub has an endpoint for it. */
export async function readIdToken(audience: string): Promise<string> {
  const given = Deno.env.get("BATUTA_ID_TOKEN")?.trim();
  if (given) return given;
  const url = URL.parse(Deno.env.get("ACTIONS_ID_TOKEN_REQUEST_URL") ?? "");
  const secret = Deno.env.get("ACTIONS_ID_TOKEN_REQUEST_TOKEN");
  if (url === null || !secret) {
    throw new CodedError(
      "failedPrecondition",
      "Cannot find an ID token: in GitLab, declare BATUTA_ID_TOKEN under id_tokens; " +
        'in GitHub Actions, give the job the permission "id-token: write"',
    );
  }
  url.searchParams.set("audience", audience);
  const response = await fetchBuffered(url, { headers: { authorization: `Bearer ${secret}` } });
  const value = await response.json().then((reply) => reply?.value, () => undefined);
  if (typeof value === "string") return value;
  throw new CodedError(
    "unavailable",
    `Cannot get an ID token from GitHub Actions: it answered with status ${response.status} and no token`,
  );
}
