// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `auth.oidc` section of the server configuration. @module */

import { isSafeUrl } from "../../lib/lang/config/address.ts";
import {
  key,
  list,
  optionalKey,
  type Parsed,
  requiredKey,
  section,
} from "../../lib/lang/config/schema.ts";
import { parseFlag, parseOneOf, parseText, parseWebUrl } from "../../lib/lang/config/values.ts";

/** Keeps the URL as written, because a trailing slash makes it a different issuer. */
export function parseProviderUrl(value: unknown): Parsed<string> {
  const parsed = parseWebUrl(value);
  if (!("ok" in parsed)) return parsed;
  return isSafeUrl(parsed.ok)
    ? { ok: String(value).trim() }
    : { rule: 'must begin with "https://"' };
}

function text(syntax: string, doc: string) {
  return { syntax, doc, parse: parseText };
}

/** The identity provider. */
export const OIDC = section({
  issuer: optionalKey({
    syntax: "https URL",
    doc: "OpenID Connect provider for SSO. The redirect URI is `<API URL>/oidc/consume`.",
    parse: parseProviderUrl,
  }),
  clientId: optionalKey(text("text", "Client ID at the provider.")),
  clientSecretFile: optionalKey({
    ...text("path", "File with the client secret. Omit it for a public client."),
    secret: true,
  }),
  clientAuthMethod: key({
    syntax: "auto, client_secret_basic, client_secret_post",
    fallback: "auto",
    doc:
      "How the client secret is sent to the OIDC provider. `auto`: HTTP Basic, unless the provider does not offer it.",
    parse: parseOneOf(["auto", "client_secret_basic", "client_secret_post"]),
  }),
  certificateAuthority: optionalKey(text("path", "CA bundle for a provider with a private CA.")),
  name: optionalKey(
    text("text", "Provider name on the sign-in button. Default: the provider's host name."),
  ),
  scopes: list(requiredKey(text("text", "Scopes to request in addition to `openid` and `email`."))),
  labelClaims: list(
    requiredKey(
      text("text", "Claims, such as `groups`, that become labels for the access policy."),
    ),
  ),
  allowUnverifiedEmail: key({
    syntax: "true, false",
    fallback: false,
    doc:
      "Accepts unverified email addresses from the OIDC provider. Unsafe if users can choose their own address.",
    parse: parseFlag,
  }),
}, { providerURL: "issuer", providerUrl: "issuer", clientSecret: "clientSecretFile" });
