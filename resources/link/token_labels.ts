// SPDX-License-Identifier: AGPL-3.0-or-later

/** Validates the labels that a join token gives to new machines. @module */

import { machineLabelProblem } from "../name_rules.ts";

/** System labels control cluster membership, so whoever has a join token must not set them. */
const OF_SYSTEM = /^(?:[^/]*\.)?(?:sidero\.dev|batuta\.altlinux\.org)\//;

/** Whether only the server may set a label of a machine. */
export function isSystemLabel(key: string): boolean {
  return OF_SYSTEM.test(key);
}

/** What is wrong with the first invalid label, if there is one. */
export function tokenLabelsProblem(labels: Readonly<Record<string, string>>): string | undefined {
  for (const [key, value] of Object.entries(labels)) {
    const problem = isSystemLabel(key)
      ? "has a prefix that is reserved for the server"
      : machineLabelProblem(key, value);
    if (problem !== undefined) return `the label ${JSON.stringify(key)} ${problem}`;
  }
  return undefined;
}
