// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a configuration in try mode. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TrialAction } from "../config_facts.ts";
import { withNetworkOf } from "../../../talos/config/network_only.ts";

/** Calls in try mode often get no reply, and they block other machines until they time out. */
export const TRIAL_CALL_MS = 3_000;

const TRY_MODE_NEEDS_REBOOT =
  "The change needs a reboot, so its network settings cannot be tested in try mode; " +
  'split it into two patches, or run "batuta ctl cluster set CLUSTER --trial 0" and edit the patch: ';

/** Sends the configuration. Returns the fields to store if the machine rejects it. */
export async function applyInTryMode(
  talos: Pick<TalosApi, "readConfiguration" | "applyConfiguration">,
  { target, config, version, trialMs, isNetworkAlone }: TrialAction,
  signal: AbortSignal,
): Promise<
  void | { lastConfigError: string; clusterMachineConfigVersion: string; preRebootBootId: "" }
> {
  try {
    const options = { signal, timeoutMs: TRIAL_CALL_MS };
    const present = isNetworkAlone ? await talos.readConfiguration(target, options) : undefined;
    const tried = present === undefined
      ? config
      : new TextEncoder().encode(withNetworkOf(present, new TextDecoder().decode(config)));
    await talos.applyConfiguration(target, tried, { ...options, trialMs });
  } catch (error) {
    // A configuration that breaks the network also loses the reply.
    if (isSilence(error)) return;
    if (codeOf(error) !== "invalidArgument") throw error;
    const lastConfigError = (isNetworkAlone ? TRY_MODE_NEEDS_REBOOT : "") + formatError(error);
    return { lastConfigError, clusterMachineConfigVersion: version, preRebootBootId: "" };
  }
}

/** Whether a call got no answer. */
export function isSilence(error: unknown): boolean {
  return codeOf(error) === "unavailable" || codeOf(error) === "deadlineExceeded";
}
