// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates SSO users at their first sign-in, and gives them the roles of the label rules.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { labelsMatch } from "../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../lib/cosi/state/label_selector.ts";
import { listResources, type StateView } from "../../lib/cosi/typed.ts";
import { Identity } from "../../resources/auth/accounts.ts";
import { findRole, higherRole, type Role } from "../../resources/auth/roles.ts";
import {
  IdentityLabelRule,
  SamlLabelRule,
  withOwnPrefix,
} from "../../resources/auth/label_rule.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import {
  type Account,
  createAccount,
  getAccount,
  listInheritedRules,
  setGrantedRole,
} from "../accounts/users.ts";
import { auditSignIn, type SignInContext } from "./site.ts";
import { isActive } from "../../resources/inactive.ts";
import type { IdentityLabelRuleSpec } from "../../proto/gen/omni/specs_pb.ts";

type Labels = Account["labels"];

/** Who gets an account at the first sign-in. Every list that is not empty must match. */
export interface NewUsers {
  /** Domains of email addresses, in lower case. */
  readonly domains: readonly string[];
  readonly labels: readonly string[];
}

/** A group name may contain selector syntax, as `CN=ops,DC=example` does. */
function matches(labels: Labels, text: string): boolean {
  if (Object.hasOwn(labels, text)) return true;
  try {
    return labelsMatch([parseSelector(text)], labels);
  } catch {
    return false;
  }
}

/** The label rules of both types that are in force. */
export function listRules(state: StateView): Omit<IdentityLabelRuleSpec, "$typeName">[] {
  return [
    ...listResources(state, IdentityLabelRule).filter(isActive).map(({ spec }) => ({
      ...spec,
      matchLabels: spec.matchLabels.map(withOwnPrefix),
    })),
    ...listResources(state, SamlLabelRule).map(({ spec }) => ({
      ...spec,
      assignRole: spec.assignRole || spec.assignRoleOnRegistration,
    })),
  ];
}

/** The highest role of the matching rules that apply at each sign-in, or only at the first. */
export function roleByRules(state: StateView, labels: Labels, when: "each" | "first"): Role {
  return listRules(state)
    .filter(({ updateOnEachLogin }) => updateOnEachLogin === (when === "each"))
    .filter(({ matchLabels }) => matchLabels.every((text) => matches(labels, text)))
    .map((spec) => findRole(spec.assignRole) ?? "None")
    .reduce(higherRole, "None");
}

/** The user that a provider asserted. */
interface NewUser {
  readonly identity: string;
  readonly isVerified: boolean;
  readonly labels: Labels;
}

function refusalOf({ domains, labels }: NewUsers, user: NewUser): string | undefined {
  if (domains.length + labels.length === 0) return "";
  if (!user.isVerified) return ", and the identity provider has not verified the address";
  if (domains.length > 0 && !domains.some((domain) => user.identity.endsWith(`@${domain}`))) {
    return ", and its domain is not in auth.createUsers.domains";
  }
  if (labels.length > 0 && !labels.some((label) => Object.hasOwn(user.labels, label))) {
    return ", and is in no group of auth.createUsers.labels";
  }
  return undefined;
}

function auditAccount(
  { authorizer }: SignInContext,
  caller: Caller,
  type: "create" | "update",
  account: Account,
  facts: Readonly<Record<string, string>>,
): void {
  const { identity: email, userId: id, role } = account;
  authorizer.audit(caller, account, {
    type,
    resourceType: Identity.type,
    resourceId: email,
    details: { new_user: { id, email, role, is_service_account: false }, sso: facts },
  });
}

/** Creates the account of a user who has none. Throws `permissionDenied` unless that is allowed. */
export async function createAtSignIn(
  site: SignInContext,
  caller: Caller,
  allowed: NewUsers,
  user: NewUser,
): Promise<Account> {
  const { identity, labels } = user;
  const refusal = refusalOf(allowed, user) ??
    (listInheritedRules(site.state, identity).length > 0
      ? ", and the access policy has rules that may belong to a deleted account of this name"
      : undefined);
  if (refusal !== undefined) {
    const message = `"${identity}" has no account here${refusal}: ask an Admin to create it`;
    throw new CodedError("permissionDenied", message);
  }
  const role = roleByRules(site.state, labels, "first");
  const account = await createAccount(site.state, { identity, role });
  auditAccount(site, caller, "create", account, { reason: "first sign-in" });
  return account;
}

/** Replaces the role that label rules grant to a user, and records a change in the audit log. */
export async function grantRole(
  site: SignInContext,
  caller: Caller,
  identity: string,
  granted: Role,
): Promise<void> {
  const { before, isKept } = await setGrantedRole(site.state, identity, granted);
  const account = getAccount(site.state, identity);
  if (isKept) auditSignIn(site, caller, account, { action: "keep the role of the last Admin" });
  else if (account.role !== before) {
    auditAccount(site, caller, "update", account, { reason: "label rules", previous_role: before });
  }
}
