// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the rollouts of machines from their MachineRolloutStatus. @module */

import { instantMs } from "../../lib/cosi/resource.ts";
import {
  type MachineRollout,
  MachineRollout_Phase as Phase,
  type MachineRolloutStatusSpec,
  type RolloutChange,
  RolloutChange_Kind as Kind,
} from "../../proto/gen/batuta/rollout_record_pb.ts";

/** Names a rollout by its change. A cluster has at most one unfinished rollout with a key. */
export type RolloutKey = string;

/** The operation whose slot brings a change to a machine. */
export type RolloutOperation = "config" | "upgrade" | "reboot";

type Status = MachineRolloutStatusSpec | undefined;

const PENDING: readonly Phase[] = [Phase.QUEUED, Phase.APPLYING, Phase.ROLLING_BACK];

/** The key of a change. */
export function keyOfChange(change: RolloutChange | undefined): RolloutKey {
  const { kind = Kind.CONFIG, subject = "", revision = "" } = change ?? {};
  return `${Kind[kind]}/${subject}@${revision}`;
}

const OPERATIONS: Readonly<Record<Kind, RolloutOperation>> = {
  [Kind.CONFIG]: "config",
  [Kind.PATCH]: "config",
  [Kind.SECRET]: "config",
  [Kind.SETTINGS]: "config",
  [Kind.KUBERNETES]: "config",
  [Kind.ROTATION]: "config",
  [Kind.TALOS]: "upgrade",
  [Kind.IMAGE]: "upgrade",
  [Kind.REBOOT]: "reboot",
};

/** The operation that carries a rollout out. */
export function operationOf({ change }: MachineRollout): RolloutOperation {
  return OPERATIONS[change?.kind ?? Kind.CONFIG];
}

/** Whether the machine has got its earlier patches back, or is getting them. */
export function isRolledBack({ phase }: Pick<MachineRollout, "phase">): boolean {
  return phase === Phase.ROLLING_BACK || phase === Phase.ROLLED_BACK;
}

/** Whether the machine has the change, and is healthy with it. */
export function isDone({ phase }: Pick<MachineRollout, "phase">): boolean {
  return phase === Phase.PASSED || phase === Phase.UNCHANGED;
}

/** Whether the change is still desired, and the machine is not done. */
export function isUnfinished(rollout: MachineRollout): boolean {
  return !rollout.isSuperseded && !isDone(rollout);
}

/** Whether the machine has got the change, and is unhealthy with it. */
export function isFailing({ phase }: Pick<MachineRollout, "phase">): boolean {
  return phase === Phase.FAILED || phase === Phase.DEGRADED;
}

/** A rollback has a key of its own, so that the failure which it undoes does not stop it. */
function scheduledKeyOf(rollout: MachineRollout): RolloutKey {
  return `${isRolledBack(rollout) ? "rollback/" : ""}${keyOfChange(rollout.change)}`;
}

function listOf(status: Status, operation?: RolloutOperation): MachineRollout[] {
  const all = status?.rollouts ?? [];
  return operation === undefined ? all : all.filter((each) => operationOf(each) === operation);
}

/** The rollouts that have yet to change a machine. A held patch is not among them. */
export function queuedRollouts(status: Status, operation?: RolloutOperation): RolloutKey[] {
  return listOf(status, operation)
    .filter(({ phase, isSuperseded, isHeld }) =>
      PENDING.includes(phase) && !isSuperseded && !isHeld
    )
    .map(scheduledKeyOf);
}

/** The rollouts that a machine has received last, even if they are no longer desired. */
export function lastRollouts(status: Status, operation?: RolloutOperation): RolloutKey[] {
  const all = listOf(status, operation).filter(({ received }) => received !== undefined);
  const lastMs = Math.max(...all.map(({ received }) => instantMs(received)));
  return all.filter(({ received }) => instantMs(received) === lastMs).map(scheduledKeyOf);
}

/** The rollouts that a machine stops while it is unhealthy: all that it runs, but no rollback. */
export function runningRollouts(status: Status): RolloutKey[] {
  const last = lastRollouts(status);
  return listOf(status)
    .filter((each) => each.received !== undefined && !isRolledBack(each))
    .filter((each) => !each.isSuperseded || last.includes(scheduledKeyOf(each)))
    .map(scheduledKeyOf);
}
