// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * How an operation reads the observer's verdict. A verdict is valid only for the operation's last
 * call, for the machine's present boot, and in the server process that has reached it.
 *
 * @module
 */

import { countedMs, type Moment } from "../../../lib/base/listening.ts";
import {
  type GateVerdict,
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { type Check, type Finding } from "../../safety/evidence/checks.ts";
import type { Verdict } from "../gate/stabilization.ts";
import { upgradeIdOf } from "../../safety/guards/operation_ids.ts";
import { BOOT } from "../../shared/talos_target.ts";
import {
  derived,
  narrowed,
  one,
  quiet,
  type ReaderOf,
  readInputs,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { type RequestedReboot } from "../../../proto/gen/batuta/disruption_pb.ts";
import { type RepairCase } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { type PodRestart } from "../../../proto/gen/batuta/rotation_pb.ts";
import {
  type MachineUpgradeSpec,
  MachineUpgradeSpec_Step as UpgradeStep,
} from "../../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { isOwnFault } from "./own_faults.ts";
import { keyOfFault } from "../../safety/evidence/lasting_faults.ts";

/** A machine that has passed may fail for this long while something restarts. @limit Rollouts */
const RESTART_GRACE_MS = 150_000;

/** Identifies the last call of an operation to a machine. */
export type LastCall = Pick<GateVerdict, "operation" | "call">;

/** The last call of each operation, from the state that the operation stores. */
export const LAST_CALL = {
  // Every call that changes the machine is preceded by a write of its status.
  ofConfig: ({ metadata }: Resource<typeof ClusterMachineConfigStatus>): LastCall => (
    { operation: Operation.CONFIG, call: String(metadata.version) }
  ),
  ofUpgrade: (upgrade: MachineUpgradeSpec): LastCall => (
    { operation: Operation.UPGRADE, call: `${upgradeIdOf(upgrade)} ${instantMs(upgrade.since)}` }
  ),
  ofReboot: ({ ticket }: RequestedReboot): LastCall => ({
    operation: Operation.REBOOT,
    call: ticket,
  }),
  ofRepair: ({ since }: RepairCase): LastCall => (
    { operation: Operation.REPAIR, call: String(instantMs(since)) }
  ),
  ofPodRestart: ({ since }: PodRestart): LastCall => (
    { operation: Operation.POD_RESTART, call: String(instantMs(since)) }
  ),
};

/** Identifies a machine's Talos session. Its status is ephemeral, so each process creates it anew. */
export const SESSION = derived(
  { own: one(TalosSessionStatus) },
  ({ own }) => String(instantMs(own?.metadata.created)),
);

/** The input for the valid verdicts of the machine with the primary's ID. */
export const VERDICTS = verdictsInput(() => true);

/** The same, but only the verdict of an upgrade causes a reconcile. */
export const UPGRADE_VERDICTS = verdictsInput(({ operation }) => operation === Operation.UPGRADE);

function verdictsInput(isAwaited: (verdict: GateVerdict) => boolean) {
  return derived(
    {
      own: narrowed(
        MachineObservation,
        (spec) =>
          spec?.verdicts.some(isAwaited) ? [spec.verdicts, spec.boot, spec.session] : undefined,
      ),
      boot: quiet(BOOT),
      session: quiet(SESSION),
    },
    ({ own, boot, session }): readonly GateVerdict[] =>
      own?.spec.boot === boot && own.spec.session === session ? own.spec.verdicts : [],
  );
}

/** The input for the whole observation of the machine with the primary's ID. */
export const OBSERVATION = derived({ own: one(MachineObservation) }, ({ own }) => own?.spec);

/** Whether the machine has passed the health gate since this call. */
export function verdictOf(
  verdicts: readonly GateVerdict[],
  { operation, call }: LastCall,
): Verdict & { readonly hasKubelet?: boolean } {
  const found = verdicts.find((each) => each.operation === operation && each.call === call);
  if (found === undefined) {
    return { isPassed: false, reason: "the machine has not been checked yet" };
  }
  const { isPassed, reason, isOverdue, hasKubelet, awaited, probePeriod } = found;
  return {
    isPassed,
    reason,
    isOverdue,
    hasKubelet,
    ...awaited !== "" && { awaited },
    ...probePeriod !== "" && { probePeriod },
  };
}

/** The same for a controller whose primary is not the machine. That controller must poll. */
export async function readVerdict(
  id: string,
  call: LastCall,
  reader: ReaderOf<{ verdicts: typeof VERDICTS }>,
): Promise<Verdict> {
  const { verdicts } = await readInputs(
    { verdicts: VERDICTS },
    { metadata: { id, labels: {} } },
    reader,
  );
  return verdictOf(verdicts, call);
}

/** Whether an upgrade waits for the health gate: after its reboot, and after the gate has failed. */
export function isUpgradeGated({ step, failure, installed, target }: MachineUpgradeSpec): boolean {
  if (step === UpgradeStep.RECOVER) return true;
  const runsTarget = installed?.version === target?.version &&
    installed?.schematic === target?.schematic;
  return step === UpgradeStep.NONE && failure !== "" && installed !== undefined && runsTarget;
}

/** The checks that a machine has failed since it was last healthy. */
export function failedChecksOf(observation: MachineObservationSpec | undefined): Finding[] {
  return (observation?.failedChecks ?? []).map((
    { check, item, message, isInconclusive, isUnreachable },
  ) => ({
    // The observer has stored the name of a check.
    check: check as Check,
    message,
    ...item !== undefined && { item },
    ...isInconclusive && { isInconclusive },
    ...isUnreachable && { isUnreachable },
  }));
}

/** The two names of a node that has got another one without a patch. */
export function findRename(
  observation: MachineObservationSpec | undefined,
): { readonly before: string; readonly now: string } | undefined {
  const now = failedChecksOf(observation).find(({ check }) => check === "node-name")?.item;
  const before = observation?.baseline?.nodeName;
  return before && now ? { before, now } : undefined;
}

/** Those that are certain, and concern the machine's own components instead of its workloads. */
export function ownFaultsOf(observation: MachineObservationSpec): Finding[] {
  return failedChecksOf(observation).filter((each) =>
    !each.isInconclusive && isOwnFault(keyOfFault(each))
  );
}

/** Whether the failed checks have lasted or returned, so that no normal restart explains them. */
export function isFailureSettled(
  observation: MachineObservationSpec | undefined,
  moment: Moment,
): boolean {
  const { failure, failingSince } = observation ?? {};
  if (failure?.isIntermittent) return true;
  return failingSince !== undefined &&
    countedMs(moment, instantMs(failingSince), failure !== undefined) >= RESTART_GRACE_MS;
}
