// SPDX-License-Identifier: AGPL-3.0-or-later

/** The keys under `auth`. @module */

import { OIDC } from "./oidc_section.ts";
import { key, section } from "../../lang/config/schema.ts";
import { parseFlag, parseTimeSpan } from "../../lang/config/values.ts";

/** Who may call. */
export const AUTH = section({
  enabled: key({
    syntax: "true, false",
    fallback: false,
    doc:
      "Asks every caller of the API for an account. Without it, whoever reaches the API is Admin.",
    parse: parseFlag,
  }),
  maxServiceKeyLifetime: key({
    syntax: "duration",
    fallback: "87600h",
    doc: "The longest time for which a new key of a service account or of a provider may be valid.",
    parse: parseTimeSpan(60_000, "at least 1m"),
  }),
  breakGlass: key({
    syntax: "true, false",
    fallback: false,
    doc:
      "Lets Admins fetch certificates of a cluster that bypass the server and cannot be revoked.",
    parse: parseFlag,
  }),
  localAccounts: key({
    syntax: "true, false",
    fallback: true,
    doc: "Lets people sign in with a password or a passkey; `false` leaves only `auth.oidc`.",
    parse: parseFlag,
  }),
  oidc: OIDC,
  publicMetrics: key({
    syntax: "true, false",
    fallback: false,
    doc: "Lets other hosts read `/metrics` without an account; the server's own host always may.",
    parse: parseFlag,
  }),
});
