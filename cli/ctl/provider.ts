// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl infraprovider key`: the keys with which infrastructure providers sign. @module */

import { Command } from "commander";
import { CodedError, codeOf, formatError } from "../../base/errors.ts";
import {
  type ConnectOptions,
  parseEndpoint,
  serverOf,
  withConnection,
  withState,
} from "./connect.ts";
import { usageError } from "../usage.ts";
import { PROVIDER_PREFIX } from "../../resources/auth/names.ts";
import { readTtl, ttlOption, withManagement } from "./accounts.ts";
import { makeServiceKey } from "./service_account.ts";

/** Options of `key`. */
interface KeyOptions extends ConnectOptions {
  readonly ttl: string;
  readonly advertisedEndpoint?: string;
}

/** The command `infraprovider` with what is under it. */
export function infraProviderCommand(): Command {
  const key = withConnection(new Command("key"))
    .description("make a service key and print it as environment variables")
    .argument("<id>", "infrastructure provider that the server's configuration declares")
    .addOption(ttlOption())
    .option("--advertised-endpoint <url>", "address at which the provider reaches the server")
    .action((id: string, options: KeyOptions) => runKey(id, options));
  return new Command("infraprovider").description("work on infrastructure providers")
    .addCommand(key);
}

async function runKey(id: string, options: KeyOptions): Promise<void> {
  // A mistake of the caller must not depend on whether a server answers.
  if (!/^[a-z0-9](?:[-a-z0-9]{0,61}[a-z0-9])?$/.test(id)) {
    throw usageError(`a provider's ID is a DNS-1123 label: current value is "${id}"`);
  }
  const seconds = readTtl(options.ttl);
  const endpoint = options.advertisedEndpoint ?? serverOf(options);
  parseEndpoint(endpoint);
  const { findResource } = await import("../../cosi/typed.ts");
  const { CURRENT_USER_ID, CurrentUser } = await import("../../resources/auth/current_user.ts");
  const hasAccounts = await withState(options, async (state) => {
    try {
      await state.get({
        namespace: "infra-provider",
        type: "InfraProviders.omni.sidero.dev",
        id,
      });
    } catch (cause) {
      if (codeOf(cause) !== "notFound") throw cause;
      throw new CodedError(
        "notFound",
        `Cannot make a key for "${id}": name it in infraProviders of the server's configuration`,
        { cause },
      );
    }
    return Boolean((await findResource(state, CurrentUser, CURRENT_USER_ID))?.spec.userId);
  });
  const name = PROVIDER_PREFIX + id;
  const { publicKey, environment } = await makeServiceKey(name, seconds, endpoint);
  try {
    await withManagement(
      options,
      (management) => management.renewServiceAccount({ name, armoredPgpPublicKey: publicKey }),
    );
  } catch (error) {
    // Some providers do not start without a key, and without accounts any key will do.
    if (hasAccounts) throw error;
    console.error(`batuta: the server has not stored the key: ${formatError(error)}`);
  }
  console.log(environment + publicKey.trim());
  console.error(
    `batuta: ${hasAccounts ? "" : "the server does not check signatures; "}the provider stops ` +
      `signing when the key expires in ${seconds} seconds: make another one in time and restart it`,
  );
}
