// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides the next step in the test of a Talos upgrade or a requested reboot.
 *
 * The baseline follows the drain, so the node is in the same state before and after. A failed probe
 * outlasts its operation: a rollback or another reboot takes no new baseline, and must repair it.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { derived, type FactsOf, one, quiet } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource, SpecOf } from "../../../lib/cosi/resource.ts";
import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { ConfigVerificationSpec_Phase as Phase } from "../../../proto/gen/batuta/verification_pb.ts";
import type { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { RebootVerification } from "../../../resources/config/config_verification.ts";
import { LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { BOOT } from "../../shared/talos_target.ts";
import type { Admission } from "./admission.ts";
import { runningSettings, runsPods } from "../../safety/probes/deferred.ts";
import { unreadyNetwork } from "../../safety/probes/network_tests.ts";
import {
  describeOpen,
  hasFailed,
  isOpen,
  isSkipped,
  isUntested,
  lacksBaseline,
  reopen,
  withoutSkipped,
} from "../../safety/probes/results.ts";
import {
  nextRunMs,
  PROBE_POLL_MS,
  type ProbeAction,
  RETRY_MS,
} from "../../safety/probes/runner.ts";

type Spec = SpecOf<typeof RebootVerification>;
type Member = Resource<typeof ClusterMachine>;

/** The inputs that the test and the operation share. */
export const REBOOT_INPUTS = {
  current: one(RebootVerification),
  disruption: one(MachineDisruption),
  applied: quiet(one(ClusterMachineConfigStatus)),
  boot: BOOT,
};

/** The inputs of the plan. */
export interface RebootFacts extends FactsOf<typeof REBOOT_INPUTS> {
  /** Absent while the machine is unreachable. */
  readonly isReady: boolean | undefined;
  /** The machine has booted after the installation of its upgrade. */
  readonly isUpgraded: boolean;
  readonly isFirstOfSet: boolean;
  readonly skipped: readonly string[] | undefined;
}

/** Lists the probes, runs them, or deletes their pods and Services. */
export type RebootAction = ProbeAction | { readonly kind: "list" } | { readonly kind: "cleanUp" };

/** The input of the controllers that upgrade and reboot machines. */
export const REBOOT_ADMISSION = derived(REBOOT_INPUTS, admitReboot);

/** Whether the operation must wait before its reboot, and after it. */
export function admitReboot(facts: FactsOf<typeof REBOOT_INPUTS>): Admission {
  const { phase, disruption, boot, probes = [] } = facts.current?.spec ?? {};
  const reboot = findReboot(facts);
  const isPrepared = reboot === undefined || reboot.id === disruption && phase !== Phase.BASELINE;
  const isVerified = probes.every(isUntested) || phase === Phase.PASSED && boot === facts.boot;
  return {
    ...!isPrepared && { baselineWait: RolloutReason.WaitingForRebootBaseline() },
    ...!isVerified && { unverified: describeOpen(probes), hasFailed: probes.some(hasFailed) },
  };
}

/** The drained machine's disruption, if it needs this test. A configuration change has its own. */
function findReboot(
  { disruption, applied, current }: FactsOf<typeof REBOOT_INPUTS>,
): MachineDisruptionSpec | undefined {
  const spec = disruption?.spec;
  if (spec?.step !== Step.READY || ![Purpose.UPGRADE, Purpose.REBOOT].includes(spec.purpose)) {
    return undefined;
  }
  return current !== undefined || applied && runsPods(runningSettings(applied, {}))
    ? spec
    : undefined;
}

/** Plans the RebootVerification of a machine. */
export function planRebootVerification(
  machine: Member,
  facts: RebootFacts,
): Plan<typeof RebootVerification, RebootAction> {
  const [reboot, stored] = [findReboot(facts), facts.current?.spec];
  const write = (
    step: Move,
  ) => ({ kind: "write", labels: machine.metadata.labels, ...step } as const);
  if (
    stored?.phase === Phase.VERIFYING && stored.hasRebooted ||
    stored && stored.disruption === reboot?.id
  ) {
    return write(follow({ ...stored, disruption: reboot?.id ?? stored.disruption }, reboot, facts));
  }
  if (reboot !== undefined) return write(begin(machine, reboot, facts));
  if (!stored?.hasObjects) return { kind: "destroy", reason: "no reboot needs a test" };
  const spec = create(RebootVerification.schema, { phase: Phase.PASSED, hasObjects: true });
  return write({ spec, action: { kind: "cleanUp" }, retryAfterMs: RETRY_MS });
}

interface Move {
  readonly spec: Spec;
  readonly action?: RebootAction;
  readonly retryAfterMs?: number;
}

function begin({ metadata }: Member, reboot: MachineDisruptionSpec, facts: RebootFacts): Move {
  const { boot, current, isFirstOfSet, skipped } = facts;
  const hasObjects = current?.spec.hasObjects === true;
  const spec = create(RebootVerification.schema, {
    phase: Phase.PASSED,
    disruption: reboot.id,
    boot,
    hasObjects,
  });
  const isFollower = reboot.purpose === Purpose.UPGRADE && !isFirstOfSet &&
    !(LABEL_CONTROL_PLANE_ROLE in metadata.labels);
  if (isFollower || reboot.hasStarted || reboot.reboot || isSkipped("network", skipped)) {
    return { spec };
  }
  if (facts.isReady === false || reboot.isBroken) {
    return {
      spec: { ...spec, probes: [unreadyNetwork("the reboot")] },
    };
  }
  return { spec: { ...spec, phase: Phase.BASELINE, hasObjects: true }, action: { kind: "list" } };
}

function follow(stored: Spec, reboot: MachineDisruptionSpec | undefined, facts: RebootFacts): Move {
  const { boot, isReady, isUpgraded, skipped } = facts;
  const kept = withoutSkipped(stored.probes, skipped);
  if (kept.some(lacksBaseline)) {
    return {
      spec: stored,
      action: { kind: "baseline", probes: kept, run: boot },
      retryAfterMs: PROBE_POLL_MS,
    };
  }
  const probes = stored.boot === boot ? kept : kept.map(reopen);
  const hasRebooted = stored.hasRebooted || isUpgraded || (reboot?.reboot?.boot ?? boot) !== boot;
  const spec = {
    ...stored,
    boot,
    probes,
    hasRebooted,
    phase: probes.some(isOpen) ? Phase.VERIFYING : Phase.PASSED,
  };
  if (spec.phase === Phase.PASSED || !hasRebooted || !isReady) return { spec };
  return { spec, action: { kind: "result", probes, run: boot }, retryAfterMs: nextRunMs(probes) };
}
