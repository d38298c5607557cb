// SPDX-License-Identifier: AGPL-3.0-or-later

/** The roles that a configuration may give to pods. @module */

import type { Checks } from "./checks.ts";

/** The roles of the Talos API, each with the first minor version that has it. */
const ROLES: ReadonlyMap<string, number> = new Map([
  ["os:admin", 0],
  ["os:operator", 0],
  ["os:reader", 0],
  ["os:etcd:backup", 0],
  ["os:impersonator", 0],
  ["os:image:verifier", 13],
  ["os:meta:writer", 13],
  ["os:content-library:reader", 15],
  ["os:content-library:writer", 15],
]);

/** Whether the Talos that is checked has a role. */
export function isTalosRole({ minor }: Checks, role: string): boolean {
  const since = ROLES.get(role);
  return since !== undefined && since <= minor;
}
