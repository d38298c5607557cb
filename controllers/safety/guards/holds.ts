// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the holds of a disruption as the refusals of their guards. @module */

import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { type Labelled, one, type ReaderOf, readInputs } from "../../../lib/cosi/inputs.ts";
import type { RolloutKind } from "../../../resources/cluster/operation_kinds.ts";
import { type HoldKind, listHolds, type Overrides } from "../../../resources/maintenance/hold.ts";
import { DisruptionRequest } from "../../../resources/maintenance/disruption.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { Refusals } from "./guards.ts";
import { HOLDS } from "../../shared/holds.ts";

/** The inputs, for a machine or a machine set. */
export const HOLD_INPUTS = {
  holds: HOLDS,
  setNode: one(MachineSetNode),
  request: one(DisruptionRequest),
};

/** The refusals of these guards. */
export type Holds = Refusals<"lock" | "pause" | "restore" | "window">;

const GUARD_OF: Record<HoldKind, keyof Holds> = {
  clusterLock: "lock",
  machineLock: "lock",
  stateRestore: "pause",
  etcdRestore: "restore",
  joinFault: "restore",
  pause: "pause",
  globalPause: "pause",
  rolloutPause: "pause",
  exemptionOfOtherChange: "pause",
  window: "window",
  stagedStop: "pause",
  gitRevert: "pause",
};

const OPERATION_OF: Readonly<Record<Purpose, RolloutKind | undefined>> = {
  [Purpose.UNSPECIFIED]: undefined,
  [Purpose.REMOVAL]: undefined,
  [Purpose.REPAIR]: undefined,
  [Purpose.DRAIN]: undefined,
  [Purpose.CONFIG]: "config",
  [Purpose.CANARY]: "config",
  [Purpose.UPGRADE]: "talos",
  [Purpose.REBOOT]: "reboot",
};

/** Reads the present holds. The overrides of a request count only for its own purpose. */
export async function readHolds(
  subject: Labelled,
  purpose: Purpose,
  reader: ReaderOf<typeof HOLD_INPUTS>,
  nowMs: number,
  overrides?: Overrides,
): Promise<Holds> {
  const { id } = subject.metadata;
  const { holds, setNode, request } = await readInputs(
    HOLD_INPUTS,
    subject,
    reader,
  );
  const own = request?.spec.purpose === purpose && purpose !== Purpose.REMOVAL
    ? request.spec
    : undefined;
  const found = listHolds(holds, purpose === Purpose.REPAIR ? "repair" : "disrupt", {
    nowMs,
    machine: id,
    operation: OPERATION_OF[purpose],
    node: setNode?.metadata,
    overrides: overrides ?? own,
  });
  const refusalOf = (guard: keyof Holds) =>
    found.find(({ kind }) => GUARD_OF[kind] === guard)?.blocker;
  return {
    lock: refusalOf("lock"),
    pause: refusalOf("pause"),
    restore: refusalOf("restore"),
    window: refusalOf("window"),
  };
}
