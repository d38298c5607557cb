// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `auth.createUsers` section of the server configuration. @module */

import { list, type Parsed, requiredKey, section } from "../../lib/lang/config/schema.ts";
import { isSsoLabel } from "../../resources/auth/label_rule_rules.ts";

function parseDomain(value: unknown): Parsed<string> {
  const domain = typeof value === "string" ? value.trim().toLowerCase().replace(/^@/, "") : "";
  return /^[a-z0-9-]+(\.[a-z0-9-]+)*$/.test(domain)
    ? { ok: domain }
    : { rule: 'must be a domain without wildcards, such as "example.org"' };
}

function parseLabel(value: unknown): Parsed<string> {
  return typeof value === "string" && isSsoLabel(value) ? { ok: value } : {
    rule:
      'must be a label such as "oidc.batuta.altlinux.org/groups/ops" or "saml.omni.sidero.dev/groups/ops"',
  };
}

/** The SSO users who get an account at their first sign-in. */
export const CREATE_USERS = section({
  domains: list(requiredKey({
    syntax: "domain",
    doc: "Creates an account at the first SSO sign-in for verified addresses in these domains.",
    parse: parseDomain,
  })),
  labels: list(requiredKey({
    syntax: "label",
    doc:
      "Creates an account at the first SSO sign-in for users with one of these group labels. With `domains`, both must match.",
    parse: parseLabel,
  })),
});
