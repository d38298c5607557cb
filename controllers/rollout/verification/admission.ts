// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a ConfigVerification means to the controller that applies the configuration. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { derived, one, quiet } from "../../../lib/cosi/inputs.ts";
import {
  type ConfigVerificationSpec,
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../../resources/config/machine_config.ts";
import { ConfigVerification } from "../../../resources/config/config_verification.ts";
import { RiskReason } from "../../../resources/reasons/risk.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { nameSettings } from "../../../talos/config/effects/warnings.ts";
import type { Verdict } from "../gate/stabilization.ts";
import { BOOT } from "../../shared/talos_target.ts";
import { progressOf } from "./progress.ts";
import { hasFailed, isOpen } from "../../safety/probes/results.ts";

/** The state of the test of a machine's desired configuration. */
export interface Admission {
  /** Set while the machine must neither get the configuration nor hold a slot for it. */
  readonly canaryWait?: Reason;
  /** Set while the machine must not get the configuration, but needs its slot. */
  readonly baselineWait?: Reason;
  /** The machine is the canary that must be rebooted. */
  readonly reboots?: boolean;
  /** The host names that the machine resolved before the change. An empty one stands for any. */
  readonly lookups?: readonly string[];
  /** Why the machine must keep its slot, even if its health checks pass. */
  readonly unverified?: string;
  /** A probe has failed, so a further change may be the fix. */
  readonly hasFailed?: boolean;
  /** The probes have passed, so only a health check keeps the test open. */
  readonly isProbed?: boolean;
}

/** The input of the controller that applies configurations. */
export const ADMISSION = derived({
  config: one(ClusterMachineConfig),
  applied: one(ClusterMachineConfigStatus),
  current: one(ConfigVerification),
  boot: quiet(BOOT),
}, (facts): Admission => {
  const { sha256, deferred, isNeeded } = progressOf(facts);
  if (!isNeeded) return {};
  const spec = facts.current?.spec;
  if (spec?.configSha256 !== sha256) {
    const isOpen = spec !== undefined && spec.phase !== Phase.PASSED;
    const unverified = isOpen ? unverifiedOf(spec) : {};
    if (deferred.length === 0) return unverified;
    const waiting = RolloutReason.WaitingForProbeBaseline(nameSettings(deferred));
    return isOpen ? { ...unverified, baselineWait: waiting } : { canaryWait: waiting };
  }
  if (spec.phase === Phase.PASSED) return {};
  const settings = nameSettings(spec.changes.length > 0 ? spec.changes : deferred);
  if (spec.phase === Phase.WAITING_FOR_CANARY) {
    if (spec.untestedHold !== "") {
      return { canaryWait: RiskReason.ChangeUntested(spec.untestedHold) };
    }
    const { ChangeFailedOnCanary, WaitingForCanary } = RolloutReason;
    return {
      canaryWait: spec.reason === ""
        ? WaitingForCanary(settings, spec.canary)
        : ChangeFailedOnCanary(settings, spec.canary, spec.reason),
    };
  }
  const isPrepared = spec.phase === Phase.VERIFYING &&
    (!spec.reboots || deferred.length === 0 || spec.bootToEnd === facts.boot);
  return {
    ...!isPrepared && { baselineWait: RolloutReason.WaitingForProbeBaseline(settings) },
    reboots: spec.reboots,
    lookups: lookupsOf(spec),
    ...isPrepared && !spec.probes.some(isOpen) && { isProbed: true },
    ...unverifiedOf(spec),
  };
});

function unverifiedOf({ reason, probes }: ConfigVerificationSpec): Admission {
  return { unverified: reason || "the probes have not run yet", hasFailed: probes.some(hasFailed) };
}

function lookupsOf({ probes }: ConfigVerificationSpec): string[] {
  return probes.filter(({ kind, test, baseline }) =>
    kind === "dns" && test === "" && baseline === Result.PASSED
  )
    .map(({ target }) => target);
}

/** A machine passes the health gate only after its probes. */
export function withProbes(
  verdict: Verdict,
  { unverified, hasFailed = false, isProbed }: Admission,
): Verdict {
  if (isProbed && verdict.awaited !== undefined) return verdict;
  return verdict.isPassed && unverified !== undefined
    ? { isPassed: false, reason: unverified, isOverdue: hasFailed }
    : verdict;
}
