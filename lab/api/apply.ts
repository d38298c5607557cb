// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The ApplyConfiguration call: validates a configuration, then applies it at once, stages it, or
 * reboots.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { durationMs } from "@bufbuild/protobuf/wkt";
import { CodedError } from "../../lib/base/errors.ts";
import {
  type ApplyConfigurationRequest,
  ApplyConfigurationRequest_Mode as Mode,
  type ApplyConfigurationSchema,
} from "../../proto/gen/talos/machine_pb.ts";
import { validateConfig } from "../../talos/config/validate/validate.ts";
import { type Boot, isConfigured } from "../boot/boot.ts";
import { rebootingChanges, sameConfig } from "../../talos/config/effects/config_change.ts";
import { type MachineConfig, readMachineConfig } from "../machine_config.ts";
import { countCall } from "../machine_core.ts";
import { publishConfig } from "../network/network.ts";
import { hasFullMaintenanceApi, isRecentTalos, stacksTries } from "../versions.ts";
import { refusalOfNewer } from "../newer_settings.ts";

/** The outcome of an accepted request. */
interface ApplyDecision {
  /** The mode in the response. */
  readonly mode: Mode;
  readonly details: string;
  readonly effect: "none" | "now" | "stage" | "reboot";
}

/** The default timeout of try mode. */
const DEFAULT_TRY_MS = 60_000;

/** Dry runs are additionally counted under this name. */
export const APPLY_DRY_RUN = "ApplyConfiguration, dry run";

/** Handles an ApplyConfiguration request. */
export async function applyConfiguration(
  boot: Boot,
  request: ApplyConfigurationRequest,
  actions: { readonly activate: (config: MachineConfig) => void; readonly reboot: () => void },
): Promise<MessageInitShape<typeof ApplyConfigurationSchema>> {
  if (request.dryRun) countCall(boot.core, APPLY_DRY_RUN);
  // Talos cancels the try mode rollback before it validates a request, even for a dry run.
  if (request.mode !== Mode.TRY) boot.tried = undefined;
  if (boot.busyWith !== undefined) {
    throw new CodedError(
      "failedPrecondition",
      `another operation is in progress: ${boot.busyWith}`,
    );
  }
  if (boot.end !== undefined || (boot.stage !== "maintenance" && !isConfigured(boot))) {
    throw new CodedError("failedPrecondition", `machine is ${boot.stage}`);
  }
  boot.busyWith = "apply";
  try {
    const { config, warnings } = checkConfig(boot, new TextDecoder().decode(request.data));
    const decision = decideApply(boot, config, request.mode, request.dryRun);
    await boot.core.clock.sleep(boot.core.pace.applyMs, boot.signal);
    boot.signal.throwIfAborted();
    executeDecision(boot, config, decision, request, actions);
    return {
      mode: decision.mode,
      modeDetails: decision.details,
      warnings,
    };
  } finally {
    boot.busyWith = undefined;
  }
}

interface CheckedConfig {
  readonly config: MachineConfig;
  readonly warnings: string[];
}

/** Rejects the configurations that Talos rejects, and reports all errors at once. */
function checkConfig(boot: Boot, text: string): CheckedConfig {
  const findings = validateConfig(text, { talosVersion: boot.version, mode: "metal" });
  const unread =
    findings.find(({ severity, source }) => severity === "error" && source === "text") ??
      refusalOfNewer(text);
  if (unread !== undefined) {
    // Up to Talos 1.12, a parse error has no gRPC status code.
    throw new CodedError(
      hasFullMaintenanceApi(boot.version) ? "invalidArgument" : "unknown",
      unread.message,
    );
  }
  const messagesOf = (wanted: "error" | "warning"): string[] =>
    findings.filter(({ severity, source }) => severity === wanted && source !== "text").map((
      { message },
    ) => message);
  const errors = messagesOf("error");
  if (errors.length > 0) {
    const noun = errors.length === 1 ? "error" : "errors";
    const list = errors.map((message) => `\t* ${message}\n`).join("");
    throw new CodedError(
      "invalidArgument",
      `configuration validation failed: ${errors.length} ${noun} occurred:\n${list}\n`,
    );
  }
  const config = readMachineConfig(text);
  if (isConfigured(boot) && !config.isComplete) {
    throw new CodedError("invalidArgument", "a configured machine takes no partial configuration");
  }
  return { config, warnings: messagesOf("warning") };
}

/** Decides how to apply a valid configuration. Has no side effects. */
function decideApply(
  boot: Boot,
  config: MachineConfig,
  mode: Mode,
  dryRun: boolean,
): ApplyDecision {
  const { version } = boot;
  const current = boot.config;
  const before = isConfigured(boot) ? current : undefined;
  if (before === undefined) return decideInMaintenance(version, mode, dryRun);
  if (mode === Mode.REBOOT && isRecentTalos(version)) {
    throw new CodedError("unimplemented", "applying configuration with a reboot is not supported");
  }
  const rebooting = isRecentTalos(version) ? [] : rebootingChanges(before, config);
  const effective = mode !== Mode.AUTO ? mode : rebooting.length > 0 ? Mode.REBOOT : Mode.NO_REBOOT;
  const needsReboot = rebooting.length > 0 &&
    (effective === Mode.NO_REBOOT || effective === Mode.TRY);
  if (needsReboot) {
    throw new CodedError(
      "invalidArgument",
      `this change can't be applied in immediate mode: it needs a reboot: ${rebooting.join(", ")}`,
    );
  }
  if (dryRun) {
    const summary = sameConfig(before, config) ? "No changes." : "Config diff is not empty.";
    return {
      mode: effective,
      details: `Dry run summary:\nApplied configuration ${
        how(effective)
      } (skipped in dry-run).\n${summary}`,
      effect: "none",
    };
  }
  return {
    mode: effective,
    details: `Applied configuration ${how(effective)}`,
    effect: effective === Mode.REBOOT ? "reboot" : effective === Mode.STAGED ? "stage" : "now",
  };
}

function decideInMaintenance(version: string, mode: Mode, dryRun: boolean): ApplyDecision {
  const accepted = [Mode.REBOOT, Mode.AUTO, Mode.TRY];
  if (!hasFullMaintenanceApi(version) && !accepted.includes(mode)) {
    throw new CodedError(
      "unimplemented",
      `apply configuration ${Mode[mode]?.toLowerCase()} is not supported in maintenance mode`,
    );
  }
  const answered = isRecentTalos(version) ? Mode.NO_REBOOT : Mode.REBOOT;
  return dryRun
    ? {
      mode: answered,
      details:
        "Dry run summary:\nNode is running in maintenance mode and does not have a config yet.",
      effect: "none",
    }
    : { mode: answered, details: "", effect: "now" };
}

function how(mode: Mode): string {
  switch (mode) {
    case Mode.REBOOT:
      return "with a reboot";
    case Mode.STAGED:
      return "to be used after a reboot";
    case Mode.TRY:
      return "in try mode";
    default:
      return "without a reboot";
  }
}

function executeDecision(
  boot: Boot,
  config: MachineConfig,
  { effect, mode }: ApplyDecision,
  request: ApplyConfigurationRequest,
  { activate, reboot }: {
    readonly activate: (config: MachineConfig) => void;
    readonly reboot: () => void;
  },
): void {
  const { disk } = boot.core;
  const isInstalled = disk.installation !== undefined;
  switch (effect) {
    case "none":
      return;
    case "stage":
      disk.stagedConfig = config.text;
      return publishConfig(boot);
    case "reboot":
      disk.config = config.text;
      publishConfig(boot);
      return reboot();
    case "now": {
      const previous = boot.config;
      const isTrial = mode === Mode.TRY && previous !== undefined;
      if (isInstalled && !isTrial) disk.config = config.text;
      activate(config);
      if (isTrial) revertLater(boot, previous, request, activate);
    }
  }
}

function revertLater(
  boot: Boot,
  previous: MachineConfig,
  { tryModeTimeout }: ApplyConfigurationRequest,
  activate: (config: MachineConfig) => void,
): void {
  const ms = tryModeTimeout === undefined ? DEFAULT_TRY_MS : durationMs(tryModeTimeout);
  const fallback = stacksTries(boot.version) && boot.tried?.fallback || previous;
  const trial = { fallback };
  boot.tried = trial;
  void boot.core.clock.sleep(ms, boot.signal).then(() => {
    // Do not roll back if another configuration was applied in the meantime.
    if (boot.signal.aborted || boot.tried !== trial) return;
    boot.tried = undefined;
    activate(fallback);
  });
}
