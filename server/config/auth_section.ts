// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `auth` section of the server configuration. @module */

import { CREATE_USERS } from "./create_users_section.ts";
import { OIDC } from "./oidc_section.ts";
import { SAML } from "./saml_section.ts";
import { key, section } from "../../lib/lang/config/schema.ts";
import { parseFlag, parseTimeSpan } from "../../lib/lang/config/values.ts";

/** The authentication settings. */
export const AUTH = section({
  enabled: key({
    syntax: "true, false",
    fallback: false,
    doc: "Requires an account for every API call. Otherwise every caller is an Admin.",
    parse: parseFlag,
  }),
  maxServiceKeyLifetime: key({
    syntax: "duration",
    fallback: "87600h",
    doc: "Maximum lifetime of a new service account key or provider key.",
    parse: parseTimeSpan(60_000, "at least 1m"),
  }),
  breakGlass: key({
    syntax: "true, false",
    fallback: false,
    doc:
      "Allows Admins to fetch cluster certificates that bypass the server (break-glass credentials for direct access).",
    parse: parseFlag,
  }),
  clusterExport: key({
    syntax: "true, false",
    fallback: true,
    doc:
      "Allows Admins to export a cluster with all its secrets, and to detach it from the server.",
    parse: parseFlag,
  }),
  localAccounts: key({
    syntax: "true, false",
    fallback: true,
    doc: "Allows sign-in with a password or a passkey. Set `false` to allow only SSO.",
    parse: parseFlag,
  }),
  oidc: OIDC,
  saml: SAML,
  createUsers: CREATE_USERS,
  publicMetrics: key({
    syntax: "true, false",
    fallback: false,
    doc: "Allows other hosts to read `/metrics` without an account. Local clients always can.",
    parse: parseFlag,
  }),
});
