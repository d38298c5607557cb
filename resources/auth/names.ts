// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The names of accounts. A program has two: a short one in commands and signatures, and its identity.
 *
 * @module
 */

const SERVICE_SUFFIX = "@serviceaccount.omni.sidero.dev";
const PROVIDER_SUFFIX = "@infra-provider.serviceaccount.omni.sidero.dev";

/** Begins the short name of the account of an infrastructure provider. */
export const PROVIDER_PREFIX = "infra-provider:";

/** Whose an account is: a person's, a program's or an infrastructure provider's. */
export type AccountKind = "user" | "service" | "provider";

/** Lowers ASCII letters alone: Unicode's rule would turn the Kelvin sign into somebody else's "k". */
export function foldCase(text: string): string {
  return text.replace(/[A-Z]+/g, (letters) => letters.toLowerCase());
}

/** The ID of the Identity that an e-mail address or a short name means. */
export function identityOf(name: string): string {
  const folded = foldCase(name.trim());
  if (folded.includes("@")) return folded;
  if (!folded.startsWith(PROVIDER_PREFIX)) return folded + SERVICE_SUFFIX;
  return folded.slice(PROVIDER_PREFIX.length) + PROVIDER_SUFFIX;
}

/** Whose an identity is. */
export function kindOf(identity: string): AccountKind {
  if (identity.endsWith(PROVIDER_SUFFIX)) return "provider";
  return identity.endsWith(SERVICE_SUFFIX) ? "service" : "user";
}

/** What stands before the "@": of a provider's identity, the provider's ID. */
export function localPartOf(identity: string): string {
  return identity.slice(0, identity.lastIndexOf("@"));
}

/** The name of an identity in commands and signatures. */
export function nameOf(identity: string): string {
  const kind = kindOf(identity);
  if (kind === "user") return identity;
  return (kind === "provider" ? PROVIDER_PREFIX : "") + localPartOf(identity);
}

/** Whether a text is an e-mail address that can stand in a header: ASCII, without spaces. */
export function isEmail(text: string): boolean {
  return text.length <= 254 && /^[\w.!#$%&'*+=?^`{|}~-]+@[a-z0-9][\w.-]*$/i.test(text);
}

/** Whether a text can name a provider: it becomes a part of the names of types. */
export function isProviderId(id: string): boolean {
  return /^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/.test(id);
}
