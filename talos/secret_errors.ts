// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps write-only secrets and the values of unknown settings out of the errors with which a machine rejects a configuration. @module */

import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import type { TalosApi } from "./api.ts";
import { hideSecretsOf, secretsHeaderOf } from "./config/secret_values.ts";
import { hasUnknownSettings } from "./config/documents.ts";

type Calls = Pick<TalosApi, "tryConfiguration" | "applyConfiguration">;

function rethrowWithout(config: Uint8Array, error: unknown): never {
  const [text, code] = [new TextDecoder().decode(config), codeOf(error)];
  if (code === undefined || secretsHeaderOf(text) === "" && !hasUnknownSettings(text)) throw error;
  const message = hideSecretsOf(text, formatError(error));
  throw message === formatError(error) ? error : new CodedError(code, message);
}

/** Wraps the calls that send a configuration. */
export function withoutSecretsInErrors<T extends Calls>(talos: T): T {
  const wrapped: Calls = {
    tryConfiguration: (target, config, options) =>
      talos.tryConfiguration(target, config, options).catch((error) =>
        rethrowWithout(config, error)
      ),
    applyConfiguration: (target, config, options) =>
      talos.applyConfiguration(target, config, options).catch((error) =>
        rethrowWithout(config, error)
      ),
  };
  return { ...talos, ...wrapped };
}
