// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The management API methods for users, service accounts and provider accounts. They require the
 * Admin role.
 *
 * @module
 */

import { revokeKey, storeKey } from "../../../access/accounts/keys.ts";
import {
  type Account,
  createAccount,
  destroyAccount,
  findAccount,
  getAccount,
  listAccounts,
  type NewAccount,
  setRole,
} from "../../../access/accounts/users.ts";
import type { AuditAction } from "../../../access/audit/event.ts";
import { type CheckedKey, readPgpKey } from "../../../access/signature/public_key.ts";
import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { listResources, peekResource } from "../../../lib/cosi/typed.ts";
import { showText } from "../../../lib/lang/yaml/shown.ts";
import { showKeys, showLastActive } from "../../../resources/auth/activity.ts";
import {
  Identity,
  IdentityLastActive,
  LABEL_USER_ID,
  PublicKey,
  PublicKeyLastActive,
} from "../../../resources/auth/accounts.ts";
import { identityOf, kindOf, localPartOf, nameOf } from "../../../resources/auth/names.ts";
import { parseRole } from "../../../resources/auth/roles.ts";
import { InfraProvider } from "../../../resources/provider/infra_provider.ts";
import type { Caller } from "../../../lib/rpc/grpc/caller.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import type { ManagementHandlers } from "../../api/management.ts";

export interface AccountOptions {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  readonly maxKeyLifetimeMs: number;
}

/** The handlers of all accounts. */
export function accountHandlers(options: AccountOptions): ManagementHandlers {
  return { ...userHandlers(options), ...programHandlers(options) };
}

function invalid(rule: string, value: string): CodedError {
  return new CodedError("invalidArgument", `${rule}: got "${showText(value)}"`);
}

function personOf(email: string): string {
  if (kindOf(identityOf(email)) === "user") return email;
  throw invalid("A user name must be the e-mail address of a person", email);
}

function programOf(name: string): string {
  if (/^(?:infra-provider:)?[a-z0-9][a-z0-9._-]{0,62}$/.test(name)) return name;
  throw invalid(
    'The name of a service account must have at most 63 lowercase letters, digits, ".", "_" and "-"',
    name,
  );
}

function record(
  authorizer: Authorizer,
  call: Caller,
  type: AuditAction["type"],
  { identity, userId, role, kind }: Account,
): void {
  authorizer.audit(call, authorizer.principalOf(call), {
    type,
    resourceType: Identity.type,
    resourceId: identity,
    details: {
      new_user: { id: userId, email: identity, role, is_service_account: kind !== "user" },
    },
  });
}

async function destroy(
  { state, authorizer }: AccountOptions,
  call: Caller,
  name: string,
): Promise<object> {
  const account = getAccount(state, name);
  await destroyAccount(state, name);
  record(authorizer, call, "destroy", account);
  return {};
}

function userHandlers(options: AccountOptions): ManagementHandlers {
  const { state, authorizer } = options;
  return {
    async createUser({ email, role, inheritAccess }, call) {
      const account = await createAccount(state, {
        identity: personOf(email),
        role: parseRole(role),
        inheritAccess,
      });
      record(authorizer, call, "create", account);
      return { userId: account.userId };
    },
    listUsers: () => ({
      users: listAccounts(state).filter(({ kind }) => kind === "user").map((account) => {
        const { [LABEL_USER_ID]: id = "", ...samlLabels } = account.labels;
        const lastActive = showLastActive(
          peekResource(state, IdentityLastActive, account.identity),
        );
        return { id, email: account.identity, role: account.role, samlLabels, lastActive };
      }),
    }),
    // Also accepts the name of a service account, which has no update method of its own.
    async updateUser({ email, role }, call) {
      const account = { ...getAccount(state, email), role: parseRole(role) };
      await setRole(state, email, account.role);
      record(authorizer, call, "update", account);
      return {};
    },
    destroyUser: ({ email }, call) => destroy(options, call, personOf(email)),
  };
}

function programHandlers(options: AccountOptions): ManagementHandlers {
  const { state, authorizer, clock, maxKeyLifetimeMs } = options;
  const readKey = async (armored: string): Promise<CheckedKey> => {
    const key = await readPgpKey(armored, {
      nowMs: clock.nowMs(),
      maxLifetimeMs: maxKeyLifetimeMs,
    });
    if (peekResource(state, PublicKey, key.id) === undefined) return key;
    throw new CodedError(
      "alreadyExists",
      `Cannot accept the key ${key.id}: it already belongs to an account; generate a new PGP key`,
    );
  };
  const create = async (call: Caller, wanted: NewAccount): Promise<void> => {
    const { identity: name } = wanted;
    const provider = localPartOf(identityOf(name));
    if (isProvider(name) && peekResource(state, InfraProvider, provider) === undefined) {
      throw new CodedError(
        "notFound",
        `Cannot make a key for "${provider}": run "${sh`batuta ctl provider create ${provider}`}", ` +
          "or name it in infraProviders of the server's configuration (this infrastructure provider is not registered)",
      );
    }
    record(authorizer, call, "create", await createAccount(state, wanted));
  };
  const addKey = async (call: Caller, name: string, key: CheckedKey) => {
    await storeKey(state, key, { identity: name });
    authorizer.audit(call, authorizer.principalOf(call), {
      type: "create",
      resourceType: PublicKey.type,
      resourceId: key.id,
      details: { public_key: { email: identityOf(name), expiration: key.expiresMs / 1000 } },
    });
    return { publicKeyId: key.id };
  };
  return {
    async createServiceAccount(request, call) {
      const { name, role, useUserRole, armoredPgpPublicKey, inheritAccess } = request;
      const usual = isProvider(programOf(name))
        ? "InfraProvider"
        : authorizer.principalOf(call).role;
      // omnictl sends use_user_role together with --role by default. An explicit role wins, so that
      // a request for a Reader never creates an Admin.
      const wanted = useUserRole && role === "" ? usual : parseRole(role);
      // An account that uses only bearer tokens needs no key.
      const needsKey = armoredPgpPublicKey !== "" || isProvider(name);
      const key = needsKey ? await readKey(armoredPgpPublicKey) : undefined;
      await create(call, { identity: name, role: wanted, inheritAccess });
      return key === undefined ? {} : await addKey(call, name, key);
    },
    async renewServiceAccount({ name, armoredPgpPublicKey }, call) {
      const key = await readKey(armoredPgpPublicKey);
      // The configuration declares providers; each gets its account with its first key.
      if (isProvider(programOf(name)) && findAccount(state, name) === undefined) {
        await create(call, { identity: name, role: "InfraProvider" });
      }
      return await addKey(call, name, key);
    },
    async revokeServiceAccountKey({ name, publicKeyId }, call) {
      const { identity, userId } = getAccount(state, programOf(name));
      const id = publicKeyId.trim().toLowerCase();
      if (peekResource(state, PublicKey, id)?.metadata.labels[LABEL_USER_ID] !== userId) {
        throw new CodedError(
          "notFound",
          `Cannot revoke the key "${
            showText(publicKeyId)
          }": service account "${name}" has no such key`,
        );
      }
      await revokeKey(state, id);
      authorizer.audit(call, authorizer.principalOf(call), {
        type: "destroy",
        resourceType: PublicKey.type,
        resourceId: id,
        details: { public_key: { email: identity } },
      });
      return {};
    },
    listServiceAccounts: () => ({
      serviceAccounts: listAccounts(state).filter(({ kind }) => kind !== "user").map((account) =>
        showProgram(state, account)
      ),
    }),
    destroyServiceAccount: ({ name }, call) => destroy(options, call, programOf(name)),
  };
}

function isProvider(name: string): boolean {
  return kindOf(identityOf(name)) === "provider";
}

function showProgram(state: StateCore, { identity, userId, role }: Account) {
  const own = { [LABEL_USER_ID]: userId };
  return {
    name: nameOf(identity),
    role,
    pgpPublicKeys: showKeys(
      listResources(state, PublicKey, own),
      listResources(state, PublicKeyLastActive, own),
    ),
    lastActive: showLastActive(peekResource(state, IdentityLastActive, identity)),
  };
}
