// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The validation of a configuration by Talos's installer, and of the stored one at each boot.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import {
  describeFinding,
  validateConfig,
  type ValidationMode,
} from "../../talos/config/validate/validate.ts";
import type { Boot } from "./boot.ts";

function errorsOf(text: string, talosVersion: string, mode: ValidationMode): string {
  return validateConfig(text, { talosVersion, mode, isOnNode: true })
    .filter(({ severity }) => severity === "error").map(describeFinding).join("; ");
}

/**
 * An installer validates the active configuration by the rules of its own version.
 *
 * @throws CodedError `invalidArgument`, before anything is written.
 */
export function validateForInstaller({ config, core }: Boot, version: string): void {
  const errors = config &&
    errorsOf(config.text, version, core.platform === "metal" ? "metal" : "cloud");
  if (errors) {
    throw new CodedError("invalidArgument", `machine configuration is invalid: ${errors}`);
  }
}

/** Whether Talos refuses the configuration on its disk. It then retries without end, and serves no API. */
export function refusesStoredConfig({ core: { disk }, version, kernelLog }: Boot): boolean {
  const errors = disk.config && errorsOf(disk.config, version, "cloud");
  if (errors) kernelLog.write("error", `[talos] failed to validate on-disk config: ${errors}`);
  return Boolean(errors);
}
