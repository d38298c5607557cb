// SPDX-License-Identifier: AGPL-3.0-or-later

/** Applies a configuration in try mode, and reads it back. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { TrialStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { TrialAction } from "../config_facts.ts";
import { withNetworkOf } from "../../../talos/config/network_only.ts";
import { changesNetwork } from "../../../talos/config/effects/settings.ts";
import type { ProbeCalls } from "../../../talos/probes.ts";
import { isSameConfig } from "../../config/config_text.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { isTrialInEffect, type TrialAnswer } from "./trial_plan.ts";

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

/**
 * Reads the active configuration of a machine in try mode, after it has resolved the names that it
 * resolved before. Other machines are not called.
 */
export async function readTryModeConfig(
  talos: Pick<TalosApi, "readConfiguration"> & Pick<ProbeCalls, "probeDns">,
  nowMs: number,
  { current, config, target, live, admission }: Pick<
    ApplyFacts,
    "current" | "config" | "target" | "live" | "admission"
  >,
  signal: AbortSignal,
): Promise<TrialAnswer> {
  const trial = current?.spec.trial;
  if (
    trial === undefined || trial.step === TrialStep.UNDONE || target === undefined ||
    live === undefined
  ) {
    return "none";
  }
  const isEarly = !isTrialInEffect(trial, nowMs);
  try {
    // The lookups come first: after a rollback they would succeed with the old configuration.
    const failures = isEarly ? [] : await Promise.all(
      (admission?.lookups ?? []).map((host) => talos.probeDns(target, host, { signal })),
    );
    const present = await talos.readConfiguration(target, { signal, timeoutMs: TRIAL_CALL_MS });
    if (present === undefined) return "none";
    const wanted = new TextDecoder().decode(config?.spec.data);
    const isWanted = current?.spec.preRebootBootId
      ? !changesNetwork(present, wanted)
      : isSameConfig(present, wanted);
    if (!isWanted) return "other";
    if (isEarly) return "early";
    if (failures.some(Boolean)) return "unresolved";
    // A firewall or a sysctl can refuse new connections while the open one continues to work.
    const again = await talos.readConfiguration(target, {
      signal,
      timeoutMs: TRIAL_CALL_MS,
      onNewConnection: true,
    });
    return again === present ? "wanted" : "other";
  } catch (error) {
    if (!isSilence(error)) throw error;
    return "none";
  }
}
