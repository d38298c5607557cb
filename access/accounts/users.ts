// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Creates, changes and deletes users and service accounts. Each account is two resources: an
 * Identity with the name and a User with the role.
 *
 * The Identity is written last and removed first, so a crash never leaves a usable partial account.
 * Keys, sessions and tokens belong to the User's ID, so a new account with the same name inherits
 * none. The access policy has names, so a deletion records the name, and a new account gets its rules
 * only with consent.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  createResource,
  listResources,
  peekResource,
  putResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import { showText } from "../../lib/lang/yaml/shown.ts";
import {
  Identity,
  IdentityLastActive,
  LABEL_USER_ID,
  PublicKey,
  User,
} from "../../resources/auth/accounts.ts";
import {
  type AccountKind,
  identityOf,
  isEmail,
  kindOf,
  nameOf,
} from "../../resources/auth/names.ts";
import { findRole, higherRole, type Role } from "../../resources/auth/roles.ts";
import { ANNOTATION_BASE_ROLE } from "../../resources/labels.ts";
import { describeRule, rulesNaming } from "../policy/named_rules.ts";
import { changeOrphans, findPolicy, readOrphans, removeMemberships } from "./orphans.ts";

type Labels = Readonly<Record<string, string>>;

/** A user, service account or provider account. */
export interface Account {
  readonly kind: AccountKind;
  /** An e-mail address in lower case. */
  readonly identity: string;
  readonly userId: string;
  readonly role: Role;
  /** The labels that access policy selectors match. */
  readonly labels: Labels;
}

const KIND_LABELS: Readonly<Record<AccountKind, Labels>> = {
  user: {},
  service: { "type-service-account": "" },
  provider: { "type-service-account": "", "omni.sidero.dev/infra-provider": "" },
};

/** Changes accounts one at a time: two Admins who remove each other must not both succeed. */
export const withAccountLock = createKeyedLock<StateCore>();

/** Looks up an account by e-mail address or by a service account's short name, ignoring case. */
export function findAccount(state: StateView, name: string): Account | undefined {
  const identity = identityOf(name);
  const found = peekResource(state, Identity, identity);
  const user = found && peekResource(state, User, found.spec.userId);
  if (found?.metadata.phase !== "running" || user === undefined) return undefined;
  return {
    kind: kindOf(identity),
    identity,
    userId: user.metadata.id,
    role: findRole(user.spec.role) ?? "None",
    labels: found.metadata.labels,
  };
}

/** Like `findAccount`, but throws `notFound`. */
export function getAccount(state: StateView, name: string): Account {
  const account = findAccount(state, name);
  if (account !== undefined) return account;
  throw new CodedError("notFound", `There is no account "${showText(name)}"`);
}

/** Lists all accounts, sorted by identity. */
export function listAccounts(state: StateView): Account[] {
  return listResources(state, Identity).flatMap(({ metadata }) =>
    findAccount(state, metadata.id) ?? []
  );
}

function checkRole(identity: string, role: Role): void {
  if ((kindOf(identity) === "provider") === (role === "InfraProvider")) return;
  throw new CodedError(
    "invalidArgument",
    `Cannot give "${nameOf(identity)}" the role ${role}: accounts named "infra-provider:<id>", ` +
      "and only they, have the role InfraProvider",
  );
}

function putIdentity(state: StateCore, id: string, userId: string, own: Labels): Promise<void> {
  const labels = { ...own, ...KIND_LABELS[kindOf(id)], [LABEL_USER_ID]: userId };
  return putResource(state, Identity, { id, spec: { userId }, labels });
}

/** The rules that a new account would inherit from a deleted one of the same name. */
export function listInheritedRules(state: StateView, identity: string): string[] {
  if (kindOf(identity) === "provider" || !readOrphans(state).accounts.includes(identity)) return [];
  return rulesNaming(findPolicy(state)?.spec, "users", identity).map(describeRule);
}

/** An account to create. */
export interface NewAccount {
  readonly identity: string;
  readonly role: Role;
  readonly labels?: Labels;
  /** Accepts the rules of a deleted account with this name. */
  readonly inheritAccess?: boolean;
}

/** Creates an account. Throws `alreadyExists`, `invalidArgument` or `failedPrecondition`. */
export function createAccount(
  state: StateCore,
  wanted: NewAccount,
): Promise<Account> {
  return withAccountLock(state, async () => {
    const identity = identityOf(wanted.identity);
    const action = `Cannot create the account "${showText(wanted.identity)}"`;
    if (!isEmail(identity)) {
      throw new CodedError(
        "invalidArgument",
        `${action}: the name must be an e-mail address in ASCII`,
      );
    }
    checkRole(identity, wanted.role);
    if (findAccount(state, identity) !== undefined) {
      throw new CodedError("alreadyExists", `${action}: it already exists`);
    }
    const inherited = listInheritedRules(state, identity);
    if (inherited.length > 0 && !wanted.inheritAccess) {
      const command = `batuta ctl ${
        kindOf(identity) === "user" ? "user" : "serviceaccount"
      } create`;
      throw new CodedError(
        "failedPrecondition",
        `${action}: it would inherit ${inherited.join("; and ")}, which may belong to a deleted ` +
          `account; remove the name from the access policy, or pass --inherit-access to "${command}"`,
      );
    }
    const userId = crypto.randomUUID();
    await createResource(state, User, userId, { spec: { role: wanted.role } });
    await putIdentity(state, identity, userId, wanted.labels ?? {});
    if (readOrphans(state).accounts.includes(identity)) {
      await changeOrphans(state, ({ accounts }) => ({
        accounts: accounts.filter((each) => each !== identity),
      }));
    }
    return getAccount(state, identity);
  });
}

/** Service accounts do not count, because their keys expire. */
function isLastAdmin(state: StateView, account: Account): boolean {
  const isAdmin = ({ kind, role }: Account): boolean => kind === "user" && role === "Admin";
  return isAdmin(account) && listAccounts(state).filter(isAdmin).length === 1;
}

function keepLastAdmin(state: StateView, account: Account, action: string): void {
  if (!isLastAdmin(state, account)) return;
  throw new CodedError(
    "failedPrecondition",
    `Cannot ${action} "${account.identity}": it is the last Admin; make another user Admin first`,
  );
}

/** Changes a role. Throws `notFound`, and `failedPrecondition` for the last Admin. */
export function setRole(state: StateCore, name: string, role: Role): Promise<void> {
  return withAccountLock(state, async () => {
    const account = getAccount(state, name);
    checkRole(account.identity, role);
    if (role !== "Admin") keepLastAdmin(state, account, "lower the role of");
    await putResource(state, User, { id: account.userId, spec: { role } });
  });
}

/**
 * Replaces the role that label rules grant. The user gets the higher of that role and the base
 * role, which was set at creation or by `setRole`. The last Admin is not demoted (`isKept`).
 */
export function setGrantedRole(
  state: StateCore,
  name: string,
  granted: Role,
): Promise<{ readonly before: Role; readonly isKept: boolean }> {
  return withAccountLock(state, async () => {
    const account = getAccount(state, name);
    const base = baseRoleOf(state, account);
    const role = higherRole(base, granted);
    const isKept = role !== "Admin" && isLastAdmin(state, account);
    if (role !== account.role && !isKept) {
      const annotations = role === base ? {} : { [ANNOTATION_BASE_ROLE]: base };
      await putResource(state, User, { id: account.userId, spec: { role }, annotations });
    }
    return { before: account.role, isKept };
  });
}

/** The role of a user without label rules. */
export function baseRoleOf(state: StateView, { userId, role }: Account): Role {
  const stored = peekResource(state, User, userId)?.metadata.annotations;
  return findRole(stored?.[ANNOTATION_BASE_ROLE] ?? role) ?? "None";
}

/** Replaces the labels that an identity provider gave. Throws `notFound`. */
export function setLabels(state: StateCore, name: string, labels: Labels): Promise<void> {
  return withAccountLock(state, async () => {
    const { identity, userId } = getAccount(state, name);
    await putIdentity(state, identity, userId, labels);
  });
}

/**
 * Removes an account with its keys and memberships. Throws `notFound`, and `failedPrecondition` for
 * the last Admin.
 */
export function destroyAccount(state: StateCore, name: string): Promise<void> {
  return withAccountLock(state, async () => {
    const account = getAccount(state, name);
    keepLastAdmin(state, account, "remove");
    // Also if only memberships have the name: a file with the policy may bring them back.
    if (rulesNaming(findPolicy(state)?.spec, "users", account.identity).length > 0) {
      await changeOrphans(state, ({ accounts }) => ({
        accounts: [...new Set([...accounts, account.identity])],
      }));
    }
    await removeResource(state, Identity, account.identity);
    await removeMemberships(state, "users", account.identity);
    await removeResource(state, User, account.userId);
    await removeResource(state, IdentityLastActive, account.identity);
    const keys = listResources(state, PublicKey, { [LABEL_USER_ID]: account.userId });
    await Promise.all(keys.map(({ metadata }) => removeResource(state, PublicKey, metadata.id)));
  });
}
