// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * `batuta key`: rotates the state's encryption key, and creates a sign-up link for an Admin.
 *
 * @module
 */

import { Command } from "commander";
import { CodedError } from "../lib/base/errors.ts";
import type { RotationKeys } from "../lib/cosi/store/rotate_key.ts";
import type { Config } from "../server/config/parse_config.ts";
import { readConfig } from "./config_file.ts";
import { keepPermissions, permissionsToRotate } from "./permissions.ts";

interface RotateOptions {
  readonly config: string;
  readonly fromUnencrypted?: true;
}

export function keyCommand(): Command {
  return new Command("key").description(
    "rotate the state encryption key, and create Admin links and provider keys",
  ).addCommand(
    new Command("rotate")
      .description(
        "re-encrypt the state from state.key.previous to state.key; stop the server first",
      )
      .requiredOption("--config <file>", "server configuration file")
      .option(
        "--from-unencrypted",
        "also read stored resources that were written without encryption, and encrypt them with state.key",
      )
      .action(rotate),
  ).addCommand(
    new Command("admin")
      .description(
        "print a one-time link that creates an Admin; run it on the host of the running server",
      )
      .requiredOption("--config <file>", "server configuration file")
      .option("--email <address>", "restrict the one-time Admin sign-up link to this email address")
      .action(printAdminLink),
  );
}

async function printAdminLink(
  options: { readonly config: string; readonly email?: string },
): Promise<void> {
  const config = await readConfig(options.config);
  const { advertisedUrl, bindAddress: { port } } = config.api;
  if (!config.auth.enabled || (port === 0 && advertisedUrl === undefined)) {
    const reason = config.auth.enabled
      ? "api.bindAddress has no fixed port"
      : "auth.enabled is false";
    throw new CodedError(
      "invalidArgument",
      `Cannot make a link for an Admin: ${reason} in the server configuration, so there is no sign-in page to link to`,
    );
  }
  const { apiDirectoryOf, apiUrlOf } = await import("../server/config/api_url.ts");
  const { linkUrl, writeHostLink } = await import("../access/sign_in/host_link.ts");
  const { parseEmail } = await import("../access/sign_in/email.ts");
  const identity = options.email === undefined ? "" : parseEmail(options.email);
  const token = writeHostLink(apiDirectoryOf(config), identity, Date.now());
  console.error("Whoever opens this link within an hour becomes Admin:");
  console.log(linkUrl(apiUrlOf(config, port), token));
}

async function rotate({ config: path, fromUnencrypted }: RotateOptions): Promise<void> {
  const config = await readConfig(path);
  keepPermissions(permissionsToRotate(config));
  const { state } = config;
  const { rotateKey } = await import("../lib/cosi/store/rotate_key.ts");
  const keys = await readKeys(state, fromUnencrypted ?? false);
  const { storeTargetOf } = await import("../server/config/store_target.ts");
  const count = await rotateKey(storeTargetOf(state, "rotate the state encryption key"), keys);
  console.log(`${count} records are now encrypted with the key in state.key`);
}

async function readKeys(state: Config["state"], acceptPlain: boolean): Promise<RotationKeys> {
  const { readStateKeys } = await import("../server/config/state_key.ts");
  const { current, previous } = readStateKeys(state.key);
  if (current === undefined) {
    throw new CodedError(
      "invalidArgument",
      "Cannot rotate the key: a new state encryption key is required, but state.key is not set",
    );
  }
  return { current: current.reveal(), previous: previous.map((key) => key.reveal()), acceptPlain };
}
