// SPDX-License-Identifier: AGPL-3.0-or-later

/** Inserts write-only secrets into a patched configuration, and validates the result. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { asOlderRule, isUnknownTalos } from "../../../resources/talos/minors.ts";
import { loadConfig } from "../../../talos/config/config_load.ts";
import { adviseOnConflicts } from "../../../talos/config/convert/advice.ts";
import { parseContract, since } from "../../../talos/config/contract.ts";
import { withServerSettings } from "../../../talos/config/generate/server_settings.ts";
import { insertSecrets, type SecretValue } from "../../../talos/config/secret_values.ts";
import { validateConfig } from "../../../talos/config/validate/validate.ts";
import { withJoinCaArguments } from "../image/install_arguments.ts";

const HIDDEN_REASON = "the value of a secret is not valid here";

/** The machine that reads a configuration. */
export interface ConfigReader {
  readonly talos: string;
  readonly platform: string;
  /** The kernel arguments with the join CA, if its bootloader needs them from the configuration. */
  readonly bootArgs: readonly string[];
}

function errorsOf(
  text: string,
  { talos, platform }: ConfigReader,
): { path: string; message: string }[] {
  // Up to Talos 1.13 the server installs through the configuration, on any platform.
  const mode = platform === "metal" || !since(parseContract(talos), 14) ? "metal" : "cloud";
  return validateConfig(text, { talosVersion: talos, mode })
    .filter(({ severity }) => severity === "error")
    .map(({ path, message }) => ({ path: path === undefined ? "" : `${path}: `, message }));
}

/**
 * Returns the configuration with the values of its secrets.
 *
 * @param kept The configuration that the machine keeps, except for the server's own settings.
 * @throws CodedError `invalidArgument` with every error for which Talos would reject it.
 */
export function completeConfig(
  patched: string,
  secrets: ReadonlyMap<string, SecretValue>,
  reader: ConfigReader,
  kept?: string,
): { readonly text: string; readonly isOutdated: boolean } {
  const filled = secrets.size === 0 ? patched : insertSecrets(patched, secrets);
  const fresh = withJoinCaArguments(filled, reader.bootArgs);
  const text = kept === undefined ? fresh : withServerSettings(kept, fresh);
  const errors = errorsOf(text, reader);
  if (errors.length === 0) return { text, isOutdated: text !== fresh };
  // A message may quote any part of a value, so it is shown only if it also occurs without values.
  const safe = filled === patched ? errors : errorsOf(patched, reader);
  const messages = new Set(safe.map(({ message }) => message));
  const advice = adviseOnConflicts(loadConfig(patched));
  const reasons = errors.map(({ path, message }) =>
    path + (messages.has(message) ? message : HIDDEN_REASON) +
    (advice.has(message) ? ` (${advice.get(message)})` : "")
  );
  const cause = reasons.join("; ");
  const message = isUnknownTalos(reader.talos) ? asOlderRule(cause, reader.talos) : cause;
  throw new CodedError("invalidArgument", `Cannot generate configuration: ${message}`);
}
