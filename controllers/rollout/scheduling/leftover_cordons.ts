// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cordons that have outlasted their budget slots, because an uncordon has failed. @module */

import {
  DisruptionPurpose as Purpose,
  type MachineDisruptionSpec,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { SKIPPED_MS } from "../../safety/timers.ts";

/** A cordon that this server has set. `stuck`: the last attempt to lift it has failed. */
export type Cordon = "kept" | "stuck";

interface Member {
  readonly machine: string;
  readonly cordon?: Cordon | undefined;
  readonly isControlPlane: boolean;
  readonly purpose: Purpose;
  /** Set for the rollback of a Talos upgrade. */
  readonly skipsJobs?: boolean;
  readonly sinceMs: number;
}

interface Ledger {
  readonly candidates: readonly Member[];
  readonly slots: ReadonlyMap<string, unknown>;
  readonly nowMs: number;
}

/** The record is written before the cordon and after the uncordon, so it misses none. */
export function cordonOf(record: MachineDisruptionSpec): Cordon | undefined {
  const { cordoned, isUncordonedEarly, step, purpose, blockerCode } = record;
  if (!cordoned || isUncordonedEarly) return undefined;
  const isLifted = step === Step.UNCORDON || purpose !== Purpose.DRAIN;
  return isLifted && blockerCode === DisruptionReason.DisruptionCallFailed.code ? "stuck" : "kept";
}

/**
 * The cordoned machines without a slot that use the budget of this one. They may be queued behind a
 * machine that has a slot or a cordon itself, so they do not stop that. Nor does a stuck cordon stop a
 * control plane for long if its change may repair the API: anything but a new Talos version.
 */
export function listLeftoverCordons(own: Member, { candidates, slots, nowMs }: Ledger): string[] {
  if (own.cordon !== undefined || slots.has(own.machine)) return [];
  const mayRepair = own.isControlPlane &&
    (own.purpose !== Purpose.UPGRADE || own.skipsJobs === true);
  const isWaived = ({ cordon, sinceMs }: Member): boolean =>
    mayRepair && cordon === "stuck" && nowMs - sinceMs >= SKIPPED_MS;
  return candidates.filter((other) => other.cordon && !slots.has(other.machine) && !isWaived(other))
    .map(({ machine }) => machine);
}
