// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The credentials of `batuta ctl`: a token or service account key from the environment, or a saved
 * login.
 *
 * @module
 */

import type { Signer } from "../../../access/signature/signer.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Login, LoginKey } from "./contexts.ts";

/**
 * The environment variables for a bearer token, and for a service account key in the order in which
 * `omnictl` and `talosctl` check them.
 */
const KEY_VARIABLES = ["BATUTA_TOKEN", "SIDERO_SERVICE_ACCOUNT_KEY", "OMNI_SERVICE_ACCOUNT_KEY"];

/** The name of the environment variable that contains a token or a key, if one is set. */
export function findKeyVariable(): string | undefined {
  return KEY_VARIABLES.find((name) => Deno.env.get(name));
}

/** The CA that the service account key in the environment carries, if any. */
export async function findKeyCa(): Promise<string | undefined> {
  const variable = findKeyVariable();
  if (variable === undefined) return undefined;
  const { decodeServiceKey } = await import("../../../access/signature/signer.ts");
  return decodeServiceKey(Deno.env.get(variable) ?? "")?.ca;
}

/** The signer for requests to a server, or `undefined` without credentials. */
export async function findSigner(server: string, { key }: Login): Promise<Signer | undefined> {
  const variable = findKeyVariable();
  if (variable === undefined) return key && await openLogin(server, key);
  if (variable === "BATUTA_TOKEN") {
    return (await import("./bearer.ts")).bearerSigner(server, Deno.env.get(variable) ?? "");
  }
  const { decodeServiceKey, openSigner } = await import("../../../access/signature/signer.ts");
  const account = decodeServiceKey(Deno.env.get(variable) ?? "");
  if (account !== undefined) return await openSigner(account.name, account.privateKey);
  const message =
    `Cannot read ${variable}: it must contain a key printed by "batuta ctl serviceaccount create"`;
  throw new CodedError("invalidArgument", message);
}

/** The signer of a saved login. */
export async function openLogin(server: string, key: LoginKey): Promise<Signer> {
  if (key.untilMs <= Date.now()) {
    throw new CodedError(
      "unauthenticated",
      `Your login has expired: run "${sh`batuta ctl login ${server}`}"`,
    );
  }
  const { openPlainSigner, openSigner } = await import("../../../access/signature/signer.ts");
  return await ("pkcs8" in key
    ? openPlainSigner(key.identity, key)
    : openSigner(key.identity, key.armored));
}
