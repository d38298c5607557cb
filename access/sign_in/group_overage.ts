// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Refuses a sign-in whose rights depend on groups that the identity provider left out.
 *
 * Unknown groups are not an empty list: the user would lose the role of a group, or gain that of a
 * rule which excludes one.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { findPolicy } from "../accounts/orphans.ts";
import { baseRoleOf, findAccount } from "../accounts/users.ts";
import { listRules, type NewUsers } from "./role_rules.ts";

/** The label selectors that decide a user's rights at this sign-in. */
function selectorsOf(state: StateView, createUsers: NewUsers, isNew: boolean): string[] {
  return [
    ...isNew ? createUsers.labels : [],
    ...listRules(state)
      .filter(({ updateOnEachLogin }) => updateOnEachLogin || isNew)
      .flatMap(({ matchLabels }) => matchLabels),
    ...Object.values(findPolicy(state)?.spec.userGroups ?? {})
      .flatMap(({ users }) => users.flatMap(({ labelSelectors }) => labelSelectors)),
  ];
}

/**
 * Throws `permissionDenied` if a rule reads a label with one of the `unknown` prefixes. A user who is
 * an Admin without any rule is admitted, and can change the rules.
 */
export function refuseGroupOverage(
  state: StateView,
  createUsers: NewUsers,
  identity: string,
  unknown: readonly string[],
): void {
  const account = findAccount(state, identity);
  if (account !== undefined && baseRoleOf(state, account) === "Admin") return;
  const selectors = selectorsOf(state, createUsers, account === undefined);
  if (!unknown.some((prefix) => selectors.some((text) => text.includes(prefix)))) return;
  throw new CodedError(
    "permissionDenied",
    `The identity provider left out the groups of "${identity}" (group overage), and this server's ` +
      'rules need them: in Entra ID, set the groups claim to "Groups assigned to the application"',
  );
}
