// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts and validates account names. A service account has a short name, used in commands and
 * request signatures, and a full identity in the form of an email address.
 *
 * @module
 */

import { isDnsLabel } from "../../lib/lang/dns_label.ts";

const SERVICE_SUFFIX = "@serviceaccount.omni.sidero.dev";
const PROVIDER_SUFFIX = "@infra-provider.serviceaccount.omni.sidero.dev";

/** The prefix of the short account name of an infrastructure provider. */
export const PROVIDER_PREFIX = "infra-provider:";

/** The kind of an account: user, service account or infrastructure provider. */
export type AccountKind = "user" | "service" | "provider";

/**
 * Lower-cases only ASCII letters. Unicode rules would turn the Kelvin sign into "k", which could
 * match another account.
 */
export function foldCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** Converts an email address or a short name to the ID of its Identity. */
export function identityOf(name: string): string {
  const folded = foldCase(name.trim());
  if (folded.includes("@")) return folded;
  if (!folded.startsWith(PROVIDER_PREFIX)) return folded + SERVICE_SUFFIX;
  return folded.slice(PROVIDER_PREFIX.length) + PROVIDER_SUFFIX;
}

/** The kind of account that an identity belongs to. */
export function kindOf(identity: string): AccountKind {
  if (identity.endsWith(PROVIDER_SUFFIX)) return "provider";
  return identity.endsWith(SERVICE_SUFFIX) ? "service" : "user";
}

/** The part before the "@". For a provider's identity, this is the provider's ID. */
export function localPartOf(identity: string): string {
  return identity.slice(0, identity.lastIndexOf("@"));
}

/** The name of an identity in commands and signatures. */
export function nameOf(identity: string): string {
  const kind = kindOf(identity);
  if (kind === "user") return identity;
  return (kind === "provider" ? PROVIDER_PREFIX : "") + localPartOf(identity);
}

/** Whether a string is an email address that is safe in an HTTP header: ASCII, without spaces. */
export function isEmail(text: string): boolean {
  return text.length <= 254 && /^[\w.!#$%&'*+=?^`{|}~-]+@[a-z0-9][\w.-]*$/i.test(text);
}

/** Whether a string is a valid provider ID, which becomes part of resource type names. */
export function isProviderId(id: string): boolean {
  return isDnsLabel(id);
}
