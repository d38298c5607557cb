// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds what another version of Talos would refuse in the configuration of a running machine.
 *
 * The installer of that version validates the active configuration in the mode of the platform, and
 * fails before it writes anything. Each boot validates the stored one, without the rules of the
 * installation, and never ends if that is invalid.
 *
 * @module
 */

import { isUnknownTalos } from "../../../resources/talos/minors.ts";
import {
  describeFinding,
  type Finding,
  validateConfig,
} from "../../../talos/config/validate/validate.ts";

/** A change of the Talos version on a machine. */
export interface VersionChange {
  readonly from: string;
  readonly to: string;
  /** The platform is `metal`, on which the installer also checks `machine.install`. */
  readonly isMetal?: boolean;
}

/**
 * The errors that the new version has and the running one has not, each with its setting. So the
 * masks of a redacted configuration do not count. Nothing is claimed of a version that is unknown.
 */
export function listRejections(config: string, { from, to, isMetal }: VersionChange): string[] {
  if (config === "" || from === to || isUnknownTalos(to)) return [];
  const errorsIn = (talosVersion: string): Finding[] =>
    validateConfig(config, { talosVersion, mode: isMetal ? "metal" : "cloud", isOnNode: true })
      .filter(({ severity }) => severity === "error");
  const errors = errorsIn(to);
  if (errors.length === 0) return [];
  const borne = new Set(errorsIn(from).map(describeFinding));
  return errors.map(describeFinding).filter((error) => !borne.has(error));
}
