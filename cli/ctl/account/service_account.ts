// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta ctl serviceaccount`: manages service accounts. Keys are generated locally; the private key
 * is printed and never sent to the server.
 *
 * @module
 */

import { makeServiceKey } from "../../../access/signature/new_key.ts";
import { sh } from "../../../lib/base/shell.ts";
import { identityOf, isEmail } from "../../../resources/auth/names.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import type { ConfirmOptions } from "../confirm.ts";
import { type ConnectOptions, loginOf } from "../connect.ts";
import { serverOf } from "../endpoint.ts";
import { findKeyCa } from "../login/credentials.ts";
import { printRows } from "../output/rows.ts";
import {
  type ListOptions,
  type Management,
  readRole,
  readTtl,
  type RoleOptions,
  withManagement,
} from "./shared.ts";
import { acceptsRules, confirmDeletion, type InheritOptions } from "./named_rules.ts";

interface KeyOptions extends ConnectOptions {
  readonly ttl: string;
}

async function issue(
  name: string,
  options: KeyOptions,
  register: (management: Management, publicKey: string) => Promise<{ publicKeyId: string }>,
): Promise<void> {
  if (!isEmail(identityOf(name))) {
    throw usageError(
      `a service account name may contain only lowercase letters, digits, ".", "_" and "-": got "${name}"`,
    );
  }
  const [seconds, server] = [readTtl(options.ttl), serverOf(options)];
  const ca = (await loginOf(server, options)).ca ?? await findKeyCa();
  const { publicKey, environment } = await makeServiceKey(name, seconds, server, ca);
  const { publicKeyId } = await withManagement(
    options,
    (management) => register(management, publicKey),
  );
  writeOutput(environment);
  console.error(
    `batuta: the key is shown only once and is valid for ${options.ttl}; to revoke it, run "${sh`batuta ctl delete publickey ${publicKeyId}`}"`,
  );
}

async function listKeys(management: Management) {
  const { showTime } = await import("../../../resources/auth/activity.ts");
  const { serviceAccounts } = await management.listServiceAccounts({});
  return serviceAccounts.flatMap(({ name, role, pgpPublicKeys }) => {
    if (pgpPublicKeys.length === 0) {
      return { name, role, key: "", state: "no key", expires: "", used: "" };
    }
    return pgpPublicKeys.map(({ id, expiration, lastUsed }) => {
      const expires = showTime(expiration);
      const state = Date.parse(expires) > Date.now() ? "valid" : "expired";
      return { name, role, key: id, state, expires, used: showTime(lastUsed) };
    });
  });
}

/** Creates a service account with its first key. */
export async function runCreate(
  name: string,
  options: KeyOptions & RoleOptions & InheritOptions & { readonly key: boolean },
): Promise<void> {
  const account = {
    name,
    role: readRole(options.role),
    inheritAccess: await acceptsRules(name, options),
  };
  if (!options.key) {
    await withManagement(options, (management) => management.createServiceAccount(account));
    return writeOutput(`service account "${name}" created\n`);
  }
  await issue(
    name,
    options,
    (management, armoredPgpPublicKey) =>
      management.createServiceAccount({ ...account, armoredPgpPublicKey }),
  );
}

/** Adds a key to a service account. */
export function runRenew(name: string, options: KeyOptions): Promise<void> {
  return issue(
    name,
    options,
    (management, armoredPgpPublicKey) =>
      management.renewServiceAccount({ name, armoredPgpPublicKey }),
  );
}

/** Prints one row for each key. */
export async function runList(options: ListOptions): Promise<void> {
  const rows = await withManagement(options, listKeys);
  printRows(rows, options.output, { key: "name", wide: [], empty: "no service accounts" });
}

/** Deletes a service account. */
export async function runDelete(
  name: string,
  options: ConnectOptions & ConfirmOptions,
): Promise<void> {
  await confirmDeletion(
    name,
    `Delete service account "${name}" and revoke its keys and tokens?`,
    options,
  );
  await withManagement(options, (management) => management.destroyServiceAccount({ name }));
  writeOutput(`service account "${name}" deleted\n`);
}
