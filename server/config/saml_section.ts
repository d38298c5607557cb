// SPDX-License-Identifier: AGPL-3.0-or-later

/** The `auth.saml` section of the server configuration. @module */

import { key, optionalKey, type Parsed, section } from "../../lib/lang/config/schema.ts";
import { parseText } from "../../lib/lang/config/values.ts";
import { parseProviderUrl } from "./oidc_section.ts";

function text(syntax: string, doc: string) {
  return optionalKey({ syntax, doc, parse: parseText });
}

function parseLabelRules(value: unknown): Parsed<Readonly<Record<string, string>>> {
  const isValid = typeof value === "object" && !Array.isArray(value) &&
    Object.values(value ?? {}).every((key) => typeof key === "string" && /^[\w.-]+$/.test(key));
  return isValid
    ? { ok: value as Record<string, string> }
    : { rule: "must map attribute names to label keys, such as {memberOf: groups}" };
}

/** The SAML identity provider. */
export const SAML = section({
  url: optionalKey({
    syntax: "https URL",
    doc: "Metadata URL of a SAML provider for SSO. The entity ID is `<API URL>/saml/metadata`.",
    parse: parseProviderUrl,
  }),
  metadata: text("path", "File with the SAML provider's metadata, instead of `url`."),
  certificateAuthority: text("path", "CA bundle for a metadata URL with a private CA."),
  name: text("text", "Provider name on the sign-in button. Default: the host name of `url`."),
  nameIDFormat: text("URN", "NameID format to request. Default: the provider chooses."),
  emailAttribute: text(
    "text",
    "Attribute with the email address. Default: `email`, `mail` or their URIs, then the NameID.",
  ),
  labelRules: key({
    syntax: "mapping",
    fallback: {},
    doc: "Maps attribute names to label keys. `Role` and `role` are mapped to `role` by default.",
    parse: parseLabelRules,
  }),
}, { attributeRules: "emailAttribute" });
