// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the labels of users from those of the server. @module */

/** Whether a label is one that users may set. */
export function isUserLabel(key: string): boolean {
  return !/^(?:omni\.sidero\.dev|batuta\.altlinux\.org)\//.test(key);
}

/** The labels without those of the server. */
export function userLabelsOf(labels: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(labels).filter(([key]) => isUserLabel(key)));
}
