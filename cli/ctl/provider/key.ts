// SPDX-License-Identifier: AGPL-3.0-or-later

/** Creates the service account keys of infrastructure providers. @module */

import { CodedError, formatError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import { isProviderId, PROVIDER_PREFIX } from "../../../resources/auth/names.ts";
import { usageError } from "../../usage.ts";
import { readTtl, withManagement } from "../account/shared.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { parseEndpoint, serverOf } from "../endpoint.ts";
import { makeServiceKey } from "../../../access/signature/new_key.ts";

interface KeyOptions extends ConnectOptions {
  readonly ttl: string;
  readonly advertisedEndpoint?: string;
}

/** Prints a new key; with `isNew` it registers the provider first. */
export async function runKey(id: string, options: KeyOptions, isNew: boolean): Promise<void> {
  // Validate the arguments first, so that usage errors need no server.
  if (!isProviderId(id)) {
    throw usageError(
      `a provider ID must be a DNS-1123 label (lowercase letters, digits and "-"): got "${id}"`,
    );
  }
  const seconds = readTtl(options.ttl);
  const endpoint = options.advertisedEndpoint?.trim() ?? serverOf(options);
  parseEndpoint(endpoint);
  const { createResource, findResource } = await import("../../../lib/cosi/typed.ts");
  const { CURRENT_USER_ID, CurrentUser } = await import("../../../resources/auth/current_user.ts");
  const { InfraProvider } = await import("../../../resources/provider/infra_provider.ts");
  const hasAccounts = await withState(options, async (state) => {
    const exists = await findResource(state, InfraProvider, id) !== undefined;
    if (exists && isNew) {
      throw new CodedError(
        "alreadyExists",
        `Cannot create provider "${id}": it already exists; to create a new key, run "${sh`batuta ctl provider key ${id}`}"`,
      );
    }
    if (isNew) await createResource(state, InfraProvider, id, { spec: {} });
    else if (!exists) {
      throw new CodedError(
        "notFound",
        `Cannot create a key for unknown provider "${id}": run "${sh`batuta ctl provider create ${id}`}", ` +
          "or add it to infraProviders in the server configuration",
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
    // Some providers do not start without a key, and without authentication any key works.
    if (hasAccounts) throw error;
    console.error(`batuta: the server has not stored the key: ${formatError(error)}`);
  }
  console.log(environment + publicKey.trim());
  console.error(
    `batuta: ${
      hasAccounts ? "" : "the server does not check signatures; "
    }the key expires in ${options.ttl}; ` +
      `before then, create a new key and restart the provider with it`,
  );
}
