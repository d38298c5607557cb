// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Records and reports drift: a change of a machine's configuration by another tool.
 *
 * The session watches the configuration's hash, and the text is read only if that is unexpected. Drift
 * alone changes no machine. The server's configuration returns only after a user has acknowledged
 * the risk, as an ordinary pending change.
 *
 * @module
 */

import { derived, type FactsOf, first, many, one } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CACHED_MACHINE } from "../../../resources/labels.ts";
import { TalosConfigHash } from "../../../resources/talos_cache/config.ts";
import type { TalosApi } from "../../../talos/api.ts";
import { driftRisk } from "../../safety/config_risk/drift.ts";
import { isApplied } from "../../safety/config_risk/machine_facts.ts";
import { ACCEPTANCE, findRiskHold } from "../../safety/risk_decision.ts";
import { type ConfigAction, kept } from "../config_facts.ts";
import { type ImportFacts, isBeingImported } from "./adoption_plan.ts";
import type { ApplyFacts } from "./apply_steps.ts";
import { compareRunning, isExpected } from "./drift.ts";
import { isSilence, TRIAL_CALL_MS } from "./try_mode_calls.ts";
import { appliedTextSha256 } from "../../config/config_hash.ts";

/** The inputs of this module. */
export const DRIFT_INPUTS = {
  activeSha256: derived(
    { copy: first(many(TalosConfigHash, LABEL_CACHED_MACHINE)) },
    ({ copy }) => copy?.spec.sha256,
  ),
  /** Set while the drift is not acknowledged. */
  driftHold: derived(
    { status: one(ClusterMachineConfigStatus), acceptance: ACCEPTANCE },
    ({ status, acceptance }) =>
      status?.spec.drift && findRiskHold([driftRisk(status.spec.drift)], acceptance),
  ),
};

/** The inputs, and the result of {@linkcode readUnexpectedConfig}. */
export type DriftFacts = Partial<FactsOf<typeof DRIFT_INPUTS>> & {
  readonly unexpectedConfig?: string | undefined;
};

type Facts = ApplyFacts & ImportFacts & DriftFacts;
type ConfigPlan = Plan<typeof ClusterMachineConfigStatus, ConfigAction>;

/** In try mode and before an announced reboot, the active configuration is not the applied one. */
function isComparable(
  facts: Pick<Facts, "cluster" | "current" | "live" | "boot" | "slotState">,
): boolean {
  const { current, live, boot, slotState } = facts;
  if (!current?.spec.redactedCurrentMachineConfig || isBeingImported(facts)) return false;
  const { trial, applyingSha256, preRebootBootId } = current.spec;
  const isRebooting = applyingSha256 === "" && preRebootBootId === boot;
  return (live?.stage === Stage.MACHINE_STAGE_RUNNING ||
    live?.stage === Stage.MACHINE_STAGE_BOOTING) &&
    trial === undefined && !isRebooting && slotState.restoreHold === undefined;
}

/** Reads the configuration of a machine that has reported an unexpected hash. Others are not called. */
export async function readUnexpectedConfig(
  talos: Pick<TalosApi, "readConfiguration">,
  facts: Parameters<typeof isComparable>[0] & Pick<Facts, "target" | "activeSha256">,
  signal: AbortSignal,
): Promise<string | undefined> {
  const { current, target, activeSha256 } = facts;
  if (!activeSha256 || !current || !target?.credentials || !isComparable(facts)) return undefined;
  if (isExpected(current.spec, activeSha256)) return undefined;
  try {
    return await talos.readConfiguration(target, { signal, timeoutMs: TRIAL_CALL_MS });
  } catch (error) {
    // The health gate must go on. A configuration is compared again before it is replaced.
    if (!isSilence(error)) throw error;
  }
}

/** The write that must precede any other step; `undefined` if there is none. */
export function planDrift(
  machine: Resource<typeof ClusterMachine>,
  facts: Facts,
): ConfigPlan | undefined {
  const { current, config, unexpectedConfig, activeSha256, driftHold } = facts;
  if (!current || !config || facts.slotState.restoreHold !== undefined) return undefined;
  const write = (changes: Partial<typeof current.spec>): ConfigPlan => ({
    ...kept(machine, current, changes),
    retryAfterMs: 0,
  });
  const found = unexpectedConfig && compareRunning(current.spec, config, unexpectedConfig);
  if (found) return write(found);
  const { drift, gate, applyingSha256, expectedSha256s } = current.spec;
  if (drift !== undefined && isApplied(config.spec.data, current)) {
    // The applied configuration becomes a pending change, which the risk check holds like any other.
    const isDue = applyingSha256 !== "" || !driftHold && isComparable(facts);
    const pending = { clusterMachineConfigSha256: drift.sha256, clusterMachineConfigVersion: "" };
    return isDue ? write(pending) : undefined;
  }
  if (applyingSha256 !== "" || !isComparable(facts)) return undefined;
  // From now on, a return to an earlier configuration is drift.
  const isSettled = gate === GateState.NONE && activeSha256 === appliedTextSha256(current.spec);
  return isSettled && expectedSha256s.length > 0 ? write({ expectedSha256s: [] }) : undefined;
}

/** Reports drift on a machine that waits for nothing else. */
export function withDriftReason(plan: ConfigPlan, { driftHold }: DriftFacts): ConfigPlan {
  const isIdle = plan.kind === "write" && !plan.waiting && !plan.action &&
    !plan.spec.applyingSha256;
  return isIdle && driftHold ? { ...plan, waiting: driftHold } : plan;
}
