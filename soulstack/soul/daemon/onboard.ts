// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Implements `soul init`: exchanges a one-time bootstrap token for the agent's client certificate
 * (SoulSeed).
 *
 * @module
 */

import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import { makePrivateDirectory } from "../../../lib/base/private_directory.ts";
import { VERSION } from "../../../lib/base/version.ts";
import { readKeyFile } from "../../../lib/base/text_file.ts";
import type { SoulConfig } from "./config.ts";
import { dialKeeper, sortByPriority } from "./dial.ts";
import { findSeed, writeSeed } from "./seed.ts";
import { makeSigningRequest } from "./signing_request.ts";

/** Longer than the Keeper's backend timeouts, because giving up earlier could waste the token. */
const TIMEOUT_MS = 60_000;

/** Obtains and stores the certificate. Returns the ID of the Keeper instance that issued it. */
export async function onboard(
  config: SoulConfig,
  sid: string,
  token: string,
  replaces = false,
): Promise<string> {
  const { paths, keeper } = config;
  if (!replaces && findSeed(paths.seed)) {
    throw new CodedError(
      "alreadyExists",
      `An agent certificate already exists in "${paths.seed}": start "soul run", or replace it with --force`,
    );
  }
  const ca = await Promise.try(readKeyFile, keeper.tls.ca).catch((cause) => {
    throw new CodedError("failedPrecondition", "Cannot read keeper.tls.ca", { cause });
  });
  // Detect an unwritable folder before the one-time token is used.
  await makePrivateDirectory(paths.seed);
  const [{ key, csrPem }, faults] = [await makeSigningRequest(sid), [] as string[]];
  for (const { host, bootstrap_port: port } of sortByPriority(keeper.endpoints)) {
    const client = dialKeeper(config, host, port, { ca });
    const reply = await client.bootstrap({
      sid,
      csrPem,
      bootstrapToken: token.trim(),
      soulVersion: VERSION,
    }, { timeoutMs: TIMEOUT_MS }).catch((error) => {
      if (codeOf(error) === "permissionDenied") throw error;
      faults.push(`\n  ${host}, port ${port}: ${formatError(error)}`);
    }).finally(client.close);
    if (!reply) continue;
    await writeSeed(paths.seed, key, reply);
    return reply.kid;
  }
  throw new CodedError("unavailable", `Cannot onboard "${sid}":${faults.join("")}`);
}
