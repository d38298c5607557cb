// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Single sign-on through a SAML 2.0 identity provider: a redirect with the request, and a POST with
 * the signed response. Responses that this server did not request are refused.
 *
 * The library is loaded, and the provider first contacted, when a user signs in.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import type { Profile, SAML } from "@node-saml/node-saml";
import { CodedError } from "../../lib/base/errors.ts";
import { fetchBuffered, type HttpRequest } from "../../lib/base/http_client.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import { foldCase } from "../../resources/auth/names.ts";
import { SAML_LABEL_PREFIX } from "../../resources/auth/label_rule.ts";
import { browserReply } from "./browser.ts";
import type { Assertion, IdentityProvider } from "./provider.ts";
import { elementsAt, parseMetadata, parseXml, type SamlMetadata } from "./saml_metadata.ts";
import type { SignInContext } from "./site.ts";

/** The settings of `auth.saml`. */
export interface SamlSettings {
  /** The URL of the provider's metadata, unless `metadataXml` is set. */
  readonly url: string | undefined;
  readonly metadataXml: string | undefined;
  readonly name: string | undefined;
  readonly nameIDFormat: string | undefined;
  readonly emailAttribute: string | undefined;
  /** Maps attribute names to label keys. */
  readonly labelRules: Readonly<Record<string, string>>;
  readonly client: HttpRequest["client"];
}

const CALLBACK = "/saml/acs";
const METADATA = "/saml/metadata";
const METADATA_MS = 3_600_000;
const TIMEOUT_MS = 10_000;
/** Allowed clock difference of a SAML provider. @limit Access */
const CLOCK_SKEW_MS = 120_000;
const BEARER = "urn:oasis:names:tc:SAML:2.0:cm:bearer";
const TRANSIENT = "urn:oasis:names:tc:SAML:2.0:nameid-format:transient";

const EMAIL_ATTRIBUTES = [
  "email",
  "mail",
  "urn:oid:0.9.2342.19200300.100.1.3",
  "urn:oid:1.2.840.113549.1.9.1",
  "http://schemas.xmlsoap.org/ws/2005/05/identity/claims/emailaddress",
];

/** Entra ID replaces more than 150 groups by this attribute. */
const ENTRA_GROUPS_LINK = "http://schemas.microsoft.com/claims/groups.link";

const DEFAULT_LABEL_RULES = {
  "Role": "role",
  "role": "role",
  "http://schemas.microsoft.com/ws/2008/06/identity/claims/role": "role",
};

/** The package is CommonJS, and a bundle has its exports only under `default`. */
async function loadLibrary(): Promise<typeof import("@node-saml/node-saml")> {
  return (await import("@node-saml/node-saml")).default;
}

async function loadMetadata(
  { url = "", metadataXml, client }: SamlSettings,
): Promise<SamlMetadata> {
  try {
    if (metadataXml !== undefined) return await parseMetadata(metadataXml);
    const reply = await fetchBuffered(url, { client, timeoutMs: TIMEOUT_MS, maxBytes: 128 << 20 });
    const text = await reply.text();
    if (!reply.ok) throw new Error(`it returned HTTP status ${reply.status}`);
    return await parseMetadata(text);
  } catch (error) {
    const source = metadataXml === undefined ? `${url} (auth.saml.url)` : "auth.saml.metadata";
    const message = `Cannot use the SAML metadata of ${source}: ${(error as Error).message}`;
    throw new CodedError("unavailable", message);
  }
}

/** Verifies a response. The library accepts responses for other URLs, so this compares them. */
async function verify(saml: SAML, response: string, callbackUrl: string): Promise<Profile> {
  const document = await parseXml(Buffer.from(response, "base64").toString());
  const { profile } = await saml.validatePostResponseAsync({ SAMLResponse: response });
  if (profile === null) throw new Error("it has no assertion");
  const confirmations = elementsAt(
    await parseXml(profile.getAssertionXml?.() ?? ""),
    "Assertion",
    "Subject",
    "SubjectConfirmation",
  );
  if (confirmations.length === 0 || confirmations.some((each) => each["@Method"] !== BEARER)) {
    throw new Error("its SubjectConfirmation must have the method bearer");
  }
  const targets = [
    ["Destination", elementsAt(document, "Response")[0]?.["@Destination"] ?? callbackUrl],
    ...confirmations.map((each) => [
      "Recipient",
      elementsAt(each, "SubjectConfirmationData")[0]?.["@Recipient"] ?? "",
    ]),
  ];
  for (const [name, target] of targets) {
    if (target === callbackUrl) continue;
    throw new Error(`its ${name} is "${showText(String(target))}", expected "${callbackUrl}"`);
  }
  return profile;
}

/** Reads the signed XML, because the library keeps only the last of repeated attributes. */
async function assertionOf(profile: Profile, settings: SamlSettings): Promise<Assertion> {
  const signed = await parseXml(profile.getAssertionXml?.() ?? "");
  const attributes = elementsAt(signed, "Assertion", "AttributeStatement", "Attribute");
  const valuesOf = (name: string): string[] =>
    attributes.filter((each) => each["@Name"] === name || each["@FriendlyName"] === name)
      .flatMap((each) => elementsAt(each, "AttributeValue"))
      .map((value) => String(value["#text"] ?? "")).filter((value) => value !== "");
  const { issuer, nameID = "", nameIDFormat } = profile;
  const { emailAttribute, labelRules } = settings;
  const [email] = emailAttribute === undefined
    ? [...EMAIL_ATTRIBUTES.flatMap(valuesOf), ...nameID.includes("@") ? [nameID] : []]
    : valuesOf(emailAttribute);
  if (email === undefined) {
    const names = attributes.map((each) => each["@Name"]).join(", ") || "none";
    const message = "The identity provider sent no e-mail address: " +
      `set auth.saml.emailAttribute to one of its attributes (${names})`;
    throw new CodedError("permissionDenied", message);
  }
  const labels = Object.entries({ ...DEFAULT_LABEL_RULES, ...labelRules }).flatMap(([name, key]) =>
    valuesOf(name).map((value) => [`${SAML_LABEL_PREFIX}${key}/${value}`, ""])
  );
  // The attribute of the groups can have any name, so each one that is absent may be it.
  const absent = valuesOf(ENTRA_GROUPS_LINK).length === 0
    ? []
    : Object.entries(labelRules).filter(([name]) => valuesOf(name).length === 0);
  // A transient NameID is different at each sign-in.
  const isAddress = nameID === "" || nameIDFormat === TRANSIENT ||
    foldCase(nameID) === foldCase(email);
  const subject = isAddress ? foldCase(email) : nameID;
  return {
    issuer,
    subject,
    email,
    isVerified: true,
    labels: Object.fromEntries(labels),
    unknownLabels: absent.map(([, key]) => `${SAML_LABEL_PREFIX}${key}/`),
  };
}

/** Creates the SAML implementation of `IdentityProvider`. */
export function createSamlProvider(
  settings: SamlSettings,
  { url, clock }: Pick<SignInContext, "url" | "clock">,
): IdentityProvider {
  const own = {
    issuer: url + METADATA,
    callbackUrl: url + CALLBACK,
    identifierFormat: settings.nameIDFormat ?? null,
  };
  let known: { readonly metadata: SamlMetadata; readonly untilMs: number } | undefined;
  return {
    name: settings.name ?? (settings.url === undefined ? "SSO" : new URL(settings.url).hostname),
    route: `POST ${CALLBACK}`,
    stateParameter: "RelayState",
    routes: {
      [METADATA]: async () => {
        const xml = (await loadLibrary()).generateServiceProviderMetadata(own);
        return browserReply(200, "application/samlmetadata+xml", xml);
      },
    },
    async begin(state) {
      if (known === undefined || clock.nowMs() >= known.untilMs) {
        known = { metadata: await loadMetadata(settings), untilMs: clock.nowMs() + METADATA_MS };
      }
      const { entityId, signInUrl, certificates } = known.metadata;
      const { SAML, ValidateInResponseTo } = await loadLibrary();
      // Each attempt has its own instance, which accepts only the response to its own request.
      const saml = new SAML({
        ...own,
        entryPoint: signInUrl,
        idpIssuer: entityId,
        idpCert: [...certificates],
        validateInResponseTo: ValidateInResponseTo.always,
        // The library still requires a signature on one of the two.
        wantAuthnResponseSigned: false,
        wantAssertionsSigned: false,
        // Otherwise it asks for a password, and providers refuse users who sign in differently.
        disableRequestedAuthnContext: true,
        acceptedClockSkewMs: CLOCK_SKEW_MS,
      });
      return {
        url: await saml.getAuthorizeUrlAsync(state, undefined, {}),
        async finish(answer) {
          const response = answer.get("SAMLResponse") ?? "";
          const profile = await verify(saml, response, own.callbackUrl).catch((error) => {
            // The provider may have a new signing key.
            known = undefined;
            const message = `Cannot accept the SAML response: ${(error as Error).message}`;
            throw new CodedError("permissionDenied", message);
          });
          return await assertionOf(profile, settings);
        },
      };
    },
  };
}
