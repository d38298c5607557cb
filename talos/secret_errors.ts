// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps write-only secrets and the values of unknown documents out of the errors with which a machine rejects a configuration. @module */

import { CodedError, codeOf, formatError } from "../lib/base/errors.ts";
import type { TalosApi } from "./api.ts";
import { hideSecretsOf, secretsHeaderOf } from "./config/secret_values.ts";
import { isUnknownKind } from "./config/schema/unknown_document.ts";

type Calls = Pick<TalosApi, "tryConfiguration" | "applyConfiguration">;

function rethrowWithout(config: Uint8Array, error: unknown): never {
  const [text, code] = [new TextDecoder().decode(config), codeOf(error)];
  const hasUnknown = text.matchAll(/^kind: (\w+)$/gm).some(([, kind]) => isUnknownKind(kind));
  if (code === undefined || secretsHeaderOf(text) === "" && !hasUnknown) throw error;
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
