// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes the one change that needs no rollout slot and no health gate: new addresses of a
 * worker's control planes. It restarts nothing and leaves open connections alone, so the gate could
 * not judge it, and a worker is at risk for as long as it has the old addresses.
 *
 * @module
 */

import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { CONTROL_PLANE_ENTRIES_EFFECT } from "../../../talos/config/effects/table.ts";
import { mayRequestSlot } from "../../safety/guards/slot_state.ts";
import { findChanges } from "../../safety/probes/deferred.ts";
import type { ApplyFacts } from "./apply_steps.ts";

/** Whether only the addresses differ, on a worker that is not locked or part of another operation. */
export function isAddressUpdate(facts: ApplyFacts): boolean {
  const { config, current, slotState, stage, disruption, nodeChange } = facts;
  if (config === undefined || !current?.spec.clusterMachineConfigSha256) return false;
  const { gate, drift, preRebootBootId } = current.spec;
  const isIdle = gate === GateState.NONE && drift === undefined && preRebootBootId === "" &&
    slotState.slot === undefined && disruption === undefined && nodeChange === undefined;
  // A worker that reaches no control plane does not finish its boot.
  const isUp = stage === Stage.MACHINE_STAGE_RUNNING || stage === Stage.MACHINE_STAGE_BOOTING;
  if (!isIdle || !isUp || !mayRequestSlot(slotState)) return false;
  const [change, ...others] = findChanges(config.spec.data, current);
  return change?.effect === CONTROL_PLANE_ENTRIES_EFFECT && others.length === 0 &&
    change.before !== "" && change.after !== "";
}
