// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lists the available permissions, and parses and matches the permission strings of roles.
 *
 * @module
 */

import { CodedError } from "../../../lib/base/errors.ts";
import { suggest } from "../../destiny/finding.ts";
import { liesWithin, parseScope, type Scope } from "./scope.ts";

const ACTIONS = {
  soul: [
    "create",
    "list",
    "issue-token",
    "coven-assign",
    "traits-assign",
    "ssh-target-update",
    "transport",
    "revoke",
    "delete",
  ],
  incarnation: [
    "create",
    "list",
    "get",
    "run",
    "unlock",
    "rerun-last",
    "upgrade",
    "check-drift",
    "update-hosts",
    "traits-set",
    "destroy",
    "history",
  ],
  service: ["register", "list", "update", "deregister"],
  push: ["apply", "read"],
  errand: ["run", "list", "cancel"],
  cadence: ["create", "list", "update", "enable", "disable", "delete"],
  operator: ["create", "list", "issue-token", "revoke"],
  role: ["create", "list", "delete", "update", "grant-operator", "revoke-operator"],
  provider: ["create", "read", "delete"],
  profile: ["create", "read", "delete"],
  audit: ["read"],
} as const;

export type PermissionName = {
  [R in keyof typeof ACTIONS]: `${R}.${(typeof ACTIONS)[R][number]}`;
}[keyof typeof ACTIONS];

export const PERMISSION_NAMES: readonly string[] = Object.entries(ACTIONS).flatMap((
  [resource, actions],
) => actions.map((action) => `${resource}.${action}`));

const PATTERNS = [
  "*",
  ...Object.keys(ACTIONS).map((resource) => `${resource}.*`),
  ...PERMISSION_NAMES,
];

export interface Permission {
  /** A permission name, `resource.*` or `*`. */
  readonly pattern: string;
  readonly scope: Scope | undefined;
}

/** Whether a permission can be limited by a scope. */
export function takesScope(pattern: string): boolean {
  return /^(?:\*|(?:soul|incarnation|service|push|errand)\.)/.test(pattern);
}

/** @throws CodedError `invalidArgument` */
export function parsePermission(text: string): Permission {
  const [, pattern = text.trim(), scope] = /^(\S+)\s+on\b(.*)$/is.exec(text.trim()) ?? [];
  if (!PATTERNS.includes(pattern)) {
    throw new CodedError(
      "invalidArgument",
      `Unknown permission "${pattern}": ${suggest(pattern, PATTERNS)}`,
    );
  }
  if (scope === undefined) return { pattern, scope };
  if (!takesScope(pattern)) {
    throw new CodedError(
      "invalidArgument",
      `The permission "${pattern}" cannot be limited with "on" to a scope: grant it without an "on" clause`,
    );
  }
  return { pattern, scope: parseScope(scope) };
}

/**
 * Returns the scope in which stored permissions grant `wanted`. An unparsable permission grants
 * nothing.
 */
export function findScope(
  held: readonly string[],
  wanted: string,
): Scope | "everywhere" | undefined {
  const parts: Scope[] = [];
  for (const text of held) {
    try {
      const { pattern, scope } = parsePermission(text);
      if (!(pattern.endsWith("*") ? wanted.startsWith(pattern.slice(0, -1)) : pattern === wanted)) {
        continue;
      }
      if (scope === undefined) return "everywhere";
      if (takesScope(wanted)) parts.push(scope);
    } catch {
      continue;
    }
  }
  return parts.length === 0 ? undefined : { kind: "or", parts };
}

/** Adds a scope to each permission that takes a scope and has none. */
export function withDefaultScope(permissions: readonly string[], scope: string | null): string[] {
  return permissions.map((text) => {
    const parsed = parsePermission(text);
    return scope && !parsed.scope && takesScope(parsed.pattern) ? `${text} on ${scope}` : text;
  });
}

/** An operator may grant only permissions that they have themselves. */
export function mayGrant(held: readonly string[], text: string): boolean {
  if (held.includes("*")) return true;
  const { pattern, scope } = parsePermission(text);
  const own = findScope(held, pattern);
  return own === "everywhere" || own !== undefined && scope !== undefined && liesWithin(scope, own);
}
