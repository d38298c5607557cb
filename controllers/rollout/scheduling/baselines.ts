// SPDX-License-Identifier: AGPL-3.0-or-later

/** Records the health of the machines that get a rollout slot next. @module */

import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { selectForBaseline } from "./canary.ts";
import { type Checking, findById, type SlotInputs } from "./slot_inputs.ts";
import { candidatesOf, type SlotFacts } from "./slot_queue.ts";
import { hasEtcdControllers } from "../../../resources/talos/minors.ts";
import { BROKEN_MS, ETCD_DOWN_MS } from "../../safety/timers.ts";
import { instantMs, writtenMs } from "../../../lib/cosi/resource.ts";
import {
  type MachineObservationSpec,
  MachineObservationSpec_Operation as Operation,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { isFailureSettled, ownFaultsOf } from "../observer/verdict.ts";

/** How many machines are checked in one reconciliation. */
const BATCH = 32;

/** Adds the baselines. The number of checks does not grow with the set. */
export async function withBaselines(
  facts: SlotFacts,
  members: SlotInputs,
  checking: Checking,
): Promise<SlotFacts> {
  const candidates = candidatesOf(facts);
  // The order of control planes, and whether one may go down, depends on the health of all.
  const next = facts.etcd !== undefined && candidates.length > 0
    ? facts.members
    : selectForBaseline(candidates, facts);
  const { readBaseline, reader, signal } = checking;
  const baselines = await Promise.all(
    next.slice(0, BATCH).map(async ({ id }) => ({
      id,
      ...await readBaseline(id, reader, signal),
      observation: (await reader.find(MachineObservation, id))?.spec,
    })),
  );
  return {
    ...facts,
    baselines: new Map(baselines.map(({ id, findings }) => [id, findings])),
    outcomes: new Map(baselines.map(({ id, outcomes }) => [id, outcomes])),
    unsettled: baselines.filter(({ id, findings, isSettled, observation }) => {
      const isEtcdStarting = findings.some(({ check }) => check === "etcd") &&
        isStarting(id, facts, members);
      return !isSettled || isEtcdStarting ||
        findings.length > 0 && awaitsVerdict(observation, facts);
    }).map(({ id }) => id),
  };
}

/** A fault that the last configuration may have caused is not tolerated before the observer has judged it. */
function awaitsVerdict(
  observation: MachineObservationSpec | undefined,
  { nowMs }: SlotFacts,
): boolean {
  if (observation?.operation !== Operation.CONFIG || observation.failure) return false;
  return instantMs(observation.until) > nowMs && ownFaultsOf(observation).length > 0 &&
    !isFailureSettled(observation, { nowMs });
}

/**
 * etcd may start later than a short stabilization period ends, and must not be tolerated then. From
 * Talos 1.15 on, it also starts after the boot has ended, and again for new settings.
 */
function isStarting(
  id: string,
  { etcd, nowMs }: SlotFacts,
  { summaries, statuses }: SlotInputs,
): boolean {
  const status = findById(summaries, id);
  if (etcd === undefined || status === undefined) return false;
  const { stage, unreadySince } = status.spec;
  if (stage === Stage.BOOTING) return Math.abs(nowMs - writtenMs(status.metadata)) < ETCD_DOWN_MS;
  return stage === Stage.RUNNING && Math.abs(nowMs - instantMs(unreadySince)) < BROKEN_MS &&
    hasEtcdControllers(findById(statuses, id)?.spec.talosVersion ?? "");
}
