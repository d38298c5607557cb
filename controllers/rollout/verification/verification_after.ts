// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The steps after a machine got a configuration: the probes' results, and the watch of a canary.
 *
 * @module
 */

import {
  ConfigVerificationSpec_Phase as Phase,
  Probe_Result as Result,
} from "../../../proto/gen/batuta/verification_pb.ts";
import {
  describeFailure,
  describeOpen,
  isOpen,
  lacksBaseline,
  reopen,
  withoutSkipped,
} from "../../safety/probes/results.ts";
import { IS_DUE, nextRunMs, PROBE_POLL_MS } from "../../safety/probes/runner.ts";
import { HEALTH_POLL_MS } from "../gate/gate.ts";
import {
  isCanary,
  type Member,
  SLOW_POLL_MS,
  type Spec,
  type VerificationFacts,
  type VerificationPlan,
  write,
} from "./verification_facts.ts";
import { awaitsReboot } from "../gate/return_plan.ts";

/** The steps after the configuration is applied. The health checks show that Talos has acted on it. */
export function verify(
  machine: Member,
  stored: Spec,
  facts: VerificationFacts,
): VerificationPlan {
  const { boot, verdict, live, applied } = facts;
  const before = withCurrentResults(
    facts.mayBeRestarting ? withoutFailures(stored) : stored,
    verdict,
  );
  const probes = withoutSkipped(before.probes, facts.maintenance?.spec.skippedProbes).filter((
    probe,
  ) => !lacksBaseline(probe));
  const failure = describeFailure(probes);
  const regression = live === undefined || facts.slotState.machineLock ? "" : failure;
  const hasFailed = before.hasFailed || failure !== "";
  const spec = { ...before, phase: Phase.VERIFYING, probes, regression, hasFailed };
  const pending = (reason: string, retryAfterMs = HEALTH_POLL_MS) => ({
    ...write(machine, { ...spec, reason }),
    retryAfterMs,
  });
  const slot = isCanary(machine, facts) ? facts.slotState.slot : undefined;
  const passed = write(machine, {
    ...spec,
    phase: Phase.PASSED,
    reason: "",
    hasFailed: false,
    slot,
  });
  if (probes.length === 0 && spec.bootToEnd === "" && !isCanary(machine, facts)) return passed;
  if (live === undefined) return pending("the Talos API is unreachable", SLOW_POLL_MS);
  // After a restore, the machine may run another configuration than its status says.
  const { restoreHold } = facts.slotState;
  if (restoreHold !== undefined) return pending(restoreHold.message, SLOW_POLL_MS);
  if (spec.bootToEnd === boot || applied !== undefined && awaitsReboot(applied, facts)) {
    return pending("the machine has not rebooted yet");
  }
  const run = runOf(spec, boot);
  if (verdict?.probePeriod && !verdict.isPassed) {
    const { reason, probePeriod } = verdict;
    const plan = write(machine, { ...spec, reason, probePeriod });
    return probes.some(IS_DUE.overlap)
      ? { ...plan, action: { kind: "overlap", probes, run }, retryAfterMs: PROBE_POLL_MS }
      : plan;
  }
  if (!verdict?.isPassed) {
    // System pods that cannot start look like slow ones. A container without a download tells them apart.
    const isStuck = verdict?.isOverdue && facts.hasKubelet && probes.some(IS_DUE.early);
    return {
      ...pending(
        verdict?.reason ?? "the machine has not been checked yet",
        isStuck ? HEALTH_POLL_MS : SLOW_POLL_MS,
      ),
      ...isStuck && { action: { kind: "early", probes, run } },
    };
  }
  if (!probes.some(isOpen)) return verdict.awaited ? pending(verdict.awaited) : passed;
  return {
    ...pending(describeOpen(probes), nextRunMs(probes)),
    action: { kind: "result", probes, run },
  };
}

/** Results from within a stabilization period count only if the machine passes at the end of it. */
function withCurrentResults(spec: Spec, verdict: VerificationFacts["verdict"]): Spec {
  if (spec.probePeriod === "") return spec;
  if (spec.probePeriod === verdict?.probePeriod) {
    return verdict.isPassed ? { ...spec, probePeriod: "" } : spec;
  }
  const probes = spec.probes.map((probe) => probe.result === Result.PASSED ? reopen(probe) : probe);
  return { ...spec, probes, probePeriod: "", probeAttempt: spec.probeAttempt + 1 };
}

/** No probe is repeated before the machine is healthy again, so one failure would count as lasting. */
function withoutFailures(spec: Spec): Spec {
  const probes = spec.probes.map((probe) =>
    isOpen(probe) && probe.result === Result.FAILED ? { ...reopen(probe), message: "" } : probe
  );
  return { ...spec, probes };
}

function runOf({ configSha256, probeAttempt }: Spec, boot: string): string {
  return probeAttempt === 0 ? `${configSha256} ${boot}` : `${configSha256} ${boot} ${probeAttempt}`;
}

/** Probes a canary that has passed, while others wait for its changes. The observer has its health. */
export function watch(machine: Member, spec: Spec, facts: VerificationFacts): VerificationPlan {
  const { live, slotState, regression: found, maintenance, boot } = facts;
  if (live === undefined || slotState.machineLock !== undefined) return write(machine, spec);
  if (slotState.isExemptFromChecks) return { ...write(machine, spec), retryAfterMs: SLOW_POLL_MS };
  const probes = withoutSkipped(spec.probes, maintenance?.spec.skippedProbes);
  const failure = describeFailure(probes);
  const regression = failure || (found?.text ?? "");
  return {
    ...write(machine, {
      ...spec,
      probes,
      regression,
      hasFailed: failure !== "" || found?.isSettled === true,
    }),
    ...found === undefined &&
      { action: { kind: "watch", probes, run: runOf(spec, boot) } },
    retryAfterMs: SLOW_POLL_MS,
  };
}
