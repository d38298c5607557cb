// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks one label of a DNS name, as Kubernetes requires it of most names. @module */

/** Up to 63 lower-case letters, digits and inner hyphens (RFC 1123). */
export function isDnsLabel(text: string): boolean {
  return /^[a-z0-9](?:[a-z0-9-]{0,61}[a-z0-9])?$/.test(text);
}
