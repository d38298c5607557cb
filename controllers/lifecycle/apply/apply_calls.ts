// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls that give a machine its configuration: the dry run, the apply and the reboot. @module */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { SpecOf } from "../../../lib/cosi/resource.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import type { TalosApi } from "../../../talos/api.ts";
import {
  changedSettings,
  needsExplicitReboot,
  needsRebootByServer,
} from "../../../talos/config/effects/settings.ts";
import { secretsHeaderOf } from "../../../talos/config/secret_values.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { isNodeChange } from "../../safety/guards/operation_ids.ts";
import { UNCHECKED } from "../../rollout/disruption/final_check.ts";
import { clear, type Refusals } from "../../safety/guards/guards.ts";
import type { ApplyAction } from "../config_facts.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { isSameConfig } from "../../config/config_text.ts";
import { compareRunning } from "./drift.ts";
import { hasUnknownSettings } from "../../../talos/config/documents.ts";

/** The Talos calls of a configuration change. */
export type ApplyPort = Pick<
  TalosApi,
  "readConfiguration" | "tryConfiguration" | "applyConfiguration" | "reboot"
>;

/** Whether the server must reboot the machine for a change, because Talos does not. */
function needsReboot(before: string, after: string, facts: ApplyFacts): boolean {
  const { status, admission, nodeChange } = facts;
  return admission?.reboots === true || nodeChange === "identity" ||
    needsRebootByServer(changedSettings(before, after), status?.spec.talosVersion ?? "");
}

/**
 * Detects with a dry run whether the change reboots the machine, so that this is stored before the
 * change is applied.
 */
export async function tryConfig(
  talos: ApplyPort,
  { target, config }: { readonly target: TalosTarget; readonly config: Uint8Array },
  facts: ApplyFacts,
  signal: AbortSignal,
): Promise<Partial<SpecOf<typeof ClusterMachineConfigStatus>> | undefined> {
  try {
    const effect = await talos.tryConfiguration(target, config, { signal });
    if (effect === "reboots") return { preRebootBootId: target.boot };
    const present = await talos.readConfiguration(target, { signal });
    if (present === undefined) return undefined;
    const wanted = new TextDecoder().decode(config);
    return needsReboot(present, wanted, facts) ? { preRebootBootId: target.boot } : undefined;
  } catch (error) {
    const code = codeOf(error);
    if (code !== "invalidArgument" && code !== "unknown") throw error;
    // Only this dry run validates unknown settings, so their rejection must precede a drain and try
    // mode. Any other rejection is recorded when the configuration is applied.
    if (code === "unknown" || !hasUnknownSettings(new TextDecoder().decode(config))) return;
    const clusterMachineConfigVersion = String(facts.config?.metadata.version);
    return { lastConfigError: formatError(error), clusterMachineConfigVersion };
  }
}

/** A comment names the versions of the secrets, by which the running text is redacted and compared. */
function isHeaderStale(present: string, wanted: string): boolean {
  return !["", secretsHeaderOf(wanted)].includes(secretsHeaderOf(present));
}

/** Applies a configuration for good, and reboots the machine if Talos does not. */
export async function apply(
  talos: ApplyPort,
  { target, config, previous, isConfirmation, isFirst }: ApplyAction,
  facts: ApplyFacts & { readonly readLock: () => Promise<Refusals<"lock">> },
  signal: AbortSignal,
  /** The machine gets the text even if it differs only in its form or its comments. */
  isExact = false,
): Promise<void | Partial<SpecOf<typeof ClusterMachineConfigStatus>>> {
  // The server may have stopped before it received the reply to an earlier call.
  const present = target.credentials !== undefined && isConfirmation !== true
    ? await talos.readConfiguration(target, { signal })
    : undefined;
  const wanted = new TextDecoder().decode(config);
  const { check = UNCHECKED, current } = facts;
  // The report of a change by another tool may still be on its way.
  const found = present && current && !isFirst && !isSameConfig(present, wanted) &&
    compareRunning(current.spec, facts.config, present);
  if (found && found.drift) return { clusterMachineConfigVersion: "", ...previous, ...found };
  const willReboot = facts.current?.spec.preRebootBootId === facts.boot;
  try {
    const isPresent = present !== undefined && !isHeaderStale(present, wanted) &&
      (isExact ? present === wanted : isSameConfig(present, wanted));
    if (!isPresent) {
      // Up to Talos 1.13, this call installs Talos or reboots the machine.
      const mayReboot = isFirst
        ? clear(target, { operation: "install" }, await facts.readLock())
        : willReboot
        ? await check.clear(target, signal)
        : undefined;
      if (!willReboot) await facts.check?.clear(target, signal);
      const effect = await talos.applyConfiguration(target, config, { signal, mayReboot });
      if (effect === "reboots") return;
    }
  } catch (error) {
    // A retry would be rejected again, so the error is stored for the user to fix.
    if (codeOf(error) !== "invalidArgument") throw error;
    // The machine may have been reconfigured since the dry run, so that the change needs a reboot now.
    const isOutdated = !isFirst && !willReboot &&
      (await tryConfig(talos, { target, config }, facts, signal))?.preRebootBootId !== undefined;
    return isOutdated
      ? { clusterMachineConfigVersion: "", ...previous }
      : { lastConfigError: formatError(error), ...previous };
  }
  if (!willReboot) return;
  // After a lost reply the machine has the new configuration already, but its services have the old one.
  const reboots = needsExplicitReboot(facts.status?.spec.talosVersion ?? "") ||
    isNodeChange(facts.current.spec.disruptionTicket) ||
    [previous.redactedCurrentMachineConfig, present ?? wanted]
      .some((before) => needsReboot(before, wanted, facts));
  if (!reboots) return;
  const isPowerCycle = facts.isPowerCycle === true;
  await talos.reboot(await check.clear(target, signal), { signal, isPowerCycle });
}
