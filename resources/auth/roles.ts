// SPDX-License-Identifier: AGPL-3.0-or-later

/** The RBAC roles of accounts, with functions to parse and compare them. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";

/** The role names used in the API, from least to most privileged. */
export const ROLES = ["None", "InfraProvider", "Reader", "Auditor", "Operator", "Admin"] as const;

/** An RBAC role. */
export type Role = typeof ROLES[number];

/** Finds a role by name, ignoring case. */
export function findRole(name: string): Role | undefined {
  const wanted = name.trim().toLowerCase();
  return ROLES.find((role) => role.toLowerCase() === wanted);
}

/** Parses a role name. Throws `invalidArgument` with the list of valid names. */
export function parseRole(name: string): Role {
  const role = findRole(name);
  if (role !== undefined) return role;
  throw new CodedError(
    "invalidArgument",
    `The role must be one of ${ROLES.join(", ")}: got "${showText(name)}"`,
  );
}

/**
 * Whether role `held` includes role `wanted`. Exception to the order: Operator cannot read the
 * audit log.
 */
export function satisfies(held: Role, wanted: Role): boolean {
  if (held === "Operator" && wanted === "Auditor") return false;
  return ROLES.indexOf(held) >= ROLES.indexOf(wanted);
}

/** The higher of two roles. */
export function higherRole(a: Role, b: Role): Role {
  return ROLES.indexOf(a) >= ROLES.indexOf(b) ? a : b;
}

/** The highest role that both roles include. */
export function lowerRole(a: Role, b: Role): Role {
  if (satisfies(a, b)) return b;
  return satisfies(b, a) ? a : "Reader";
}
