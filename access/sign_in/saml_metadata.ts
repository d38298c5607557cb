// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the metadata of a SAML identity provider. @module */

import { isSafeUrl } from "../../lib/lang/config/address.ts";

/** The parts of the metadata that a sign-in needs. */
export interface SamlMetadata {
  readonly entityId: string;
  readonly signInUrl: string;
  /** The signing certificates in base64. There are several while the provider rotates its key. */
  readonly certificates: readonly string[];
}

/** An XML element: child elements by local name, attributes as `@name`, text as `#text`. */
export type XmlElement = Readonly<Record<string, unknown>>;

const REDIRECT_BINDING = "urn:oasis:names:tc:SAML:2.0:bindings:HTTP-Redirect";

/** Parses an XML document. Throws if it has a DOCTYPE, which SAML never needs. */
export async function parseXml(text: string): Promise<XmlElement> {
  if (/<!DOCTYPE/i.test(text)) throw new Error("expected SAML XML, got a document with a DOCTYPE");
  const { XMLParser } = await import("fast-xml-parser");
  return new XMLParser({
    ignoreAttributes: false,
    attributeNamePrefix: "@",
    removeNSPrefix: true,
    parseTagValue: false,
    alwaysCreateTextNode: true,
    // Also decodes character references, such as the `&#13;` in certificates.
    htmlEntities: true,
  }).parse(text);
}

/** The descendants of an element along a path of names. */
export function elementsAt(element: unknown, ...path: readonly string[]): XmlElement[] {
  return path.reduce(
    (found, name) => found.flatMap((each) => (each?.[name] ?? []) as XmlElement[]),
    [element as XmlElement],
  );
}

/** Parses metadata. Throws an error that names the missing part. */
export async function parseMetadata(text: string): Promise<SamlMetadata> {
  const root = await parseXml(text);
  const entities = [root, ...elementsAt(root, "EntitiesDescriptor")]
    .flatMap((parent) => elementsAt(parent, "EntityDescriptor"))
    .filter((entity) => "IDPSSODescriptor" in entity);
  const entityId = entities[0]?.["@entityID"];
  if (entities.length !== 1 || typeof entityId !== "string" || entityId === "") {
    throw new Error(
      `expected one IDPSSODescriptor with an entityID, got ${entities.length} identity providers`,
    );
  }
  const signInUrl = elementsAt(entities[0], "IDPSSODescriptor", "SingleSignOnService")
    .find((service) => service["@Binding"] === REDIRECT_BINDING)?.["@Location"];
  if (typeof signInUrl !== "string" || !/^https?:/.test(signInUrl) || !isSafeUrl(signInUrl)) {
    throw new Error(
      "it has no SingleSignOnService with the HTTP-Redirect binding and an https URL",
    );
  }
  const certificates = elementsAt(entities[0], "IDPSSODescriptor", "KeyDescriptor")
    .filter((key) => key["@use"] !== "encryption")
    .flatMap((key) => elementsAt(key, "KeyInfo", "X509Data", "X509Certificate"))
    .map((certificate) => String(certificate["#text"]).replace(/\s/g, ""));
  if (certificates.length === 0) throw new Error("it has no signing certificate");
  return { entityId, signInUrl, certificates };
}
