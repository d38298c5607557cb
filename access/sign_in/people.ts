// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads and changes the stored sign-in data of users: password hash, passkeys, sessions and link.
 *
 * All data of a user is one resource with the ID of the User. Using a link, setting a password and
 * ending the sessions is therefore one atomic write, and a new account with the same address
 * inherits nothing.
 *
 * @module
 */

import { clone, create } from "@bufbuild/protobuf";
import { CodedError } from "../../lib/base/errors.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  putResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import type { SignInSpec } from "../../proto/gen/batuta/sign_in_pb.ts";
import { LABEL_USER_ID, PublicKey, SignIn, User } from "../../resources/auth/accounts.ts";
import { KubernetesToken } from "../../resources/kubernetes/session.ts";
import { revokeKey } from "../accounts/keys.ts";
import { type Account, findAccount, listAccounts, withAccountLock } from "../accounts/users.ts";

/** A user's account with its sign-in data. */
export interface Person {
  readonly account: Account;
  readonly record: Readonly<SignInSpec>;
}

/** Mutates a sign-in record, or throws to reject the change. */
export type Change = (record: SignInSpec) => void;

/**
 * Looks up a user by e-mail address. Service accounts and providers never sign in, so they are not
 * found.
 */
export function findPerson(state: StateView, email: string): Person | undefined {
  const account = findAccount(state, email);
  if (account?.kind !== "user") return undefined;
  const stored = peekResource(state, SignIn, account.userId)?.spec;
  return { account, record: stored ?? create(SignIn.schema, { identity: account.identity }) };
}

/** Looks up a user by the ID from a cookie, a link or a passkey. */
export function findPersonById(state: StateView, userId: string): Person | undefined {
  const identity = peekResource(state, SignIn, userId)?.spec.identity;
  const person = identity === undefined ? undefined : findPerson(state, identity);
  return person?.account.userId === userId ? person : undefined;
}

/** Whether any user has the Admin role. Service accounts do not count. */
export function hasAdmin(state: StateView): boolean {
  return listAccounts(state).some(({ kind, role }) => kind === "user" && role === "Admin");
}

/** Whether a user can sign in without an identity provider. */
export function isLocal({ passwordHash, passkeys }: Readonly<SignInSpec>): boolean {
  return passwordHash !== "" || passkeys.length > 0;
}

/** Changes the latest version of a record; changes run one at a time. */
export function changePerson(state: StateCore, account: Account, change: Change): Promise<void> {
  return withAccountLock(state, async () => {
    const person = findPerson(state, account.identity);
    if (person?.account.userId !== account.userId) {
      throw new CodedError("unauthenticated", `The account "${account.identity}" was removed`);
    }
    const spec = clone(SignIn.schema, person.record);
    change(spec);
    await putResource(state, SignIn, { id: account.userId, spec });
  });
}

/**
 * Revokes an account's keys, everything that they issued, its personal tokens and the links that it
 * created.
 */
export async function endLoginsOf(state: StateCore, { userId }: Account): Promise<void> {
  const keys = listResources(state, PublicKey, { [LABEL_USER_ID]: userId });
  await Promise.all(keys.map(({ metadata }) => revokeKey(state, metadata.id)));
  // A token that was confirmed on the sign-in page belongs to no key.
  const tokens = listResources(state, KubernetesToken, { [LABEL_USER_ID]: userId }).filter((
    { spec },
  ) => spec.user === "");
  await Promise.all(
    tokens.map(({ metadata }) => removeResource(state, KubernetesToken, metadata.id)),
  );
  // An attacker with an Admin's login could regain access through a link, and links are not listed.
  await withAccountLock(state, async () => {
    for (const { metadata: { id }, spec } of listResources(state, SignIn)) {
      if (spec.link?.makerUserId !== userId) continue;
      const { link: _, ...rest } = spec;
      await putResource(state, SignIn, { id, spec: rest });
    }
  });
}

/**
 * Removes the records of deleted users. They grant no access, but a password hash could be cracked.
 */
export async function forgetRemovedPeople(state: StateCore): Promise<void> {
  for (const { metadata: { id } } of state.snapshot(SignIn, {})) {
    if (peekResource(state, User, id) === undefined) await removeResource(state, SignIn, id);
  }
}
