// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stops a rollout in all sets of a cluster while one of its machines is unhealthy.
 *
 * Across sets, only the same stored rollout stops. An undo never does: a machine may be unable to
 * recover until another set has the undo too.
 *
 * @module
 */

import {
  MachineObservationSpec_Operation as Operation,
  MachineObservationSpec_Phase as Phase,
} from "../../../proto/gen/batuta/observation_pb.ts";
import { isReverting } from "../../../resources/talos/talos_version.ts";
import { create } from "@bufbuild/protobuf";
import { isFailedPhase } from "../observer/phases.ts";
import { findRegressions } from "../observer/recheck.ts";
import { assignReboots } from "./reboot_slots.ts";
import {
  byId,
  type Checking,
  SLOT_INPUTS,
  type SlotInputs,
  type SlotReader,
} from "./slot_inputs.ts";
import {
  candidatesOf,
  listUnstarted,
  queueOf,
  type Regression,
  type SlotFacts,
  type SlotMember,
  trimBaselines,
} from "./slot_queue.ts";
import { listAccountable, regressionOf } from "./stops.ts";
import { SKIPPED_MS } from "../../safety/timers.ts";
import { readInputs } from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { RebootSlot } from "../../../proto/gen/batuta/disruption_pb.ts";
import { type MachineSlot, MachineSlotSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import {
  type MachineRollout,
  type MachineRolloutStatusSpec,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { REPAIR_PURPOSE } from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  isDone,
  keyOfChange,
  lastRollouts,
  queuedRollouts,
  type RolloutKey,
  type RolloutOperation,
  runningRollouts,
} from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";
import { createSkipRule } from "./slot_facts.ts";
import { GateState } from "../../../proto/gen/batuta/controller_state_pb.ts";
import { CONFIG_PURPOSE, type SlotPurpose } from "../../safety/guards/slot_state.ts";

type Records = MachineRolloutStatusSpec | undefined;

/** An unhealthy machine of another set, with its records. */
interface Failure {
  readonly regression: Regression;
  readonly records: Records;
  readonly rollouts: readonly RolloutKey[];
}

const OPERATIONS: Readonly<Record<SlotPurpose, RolloutOperation>> = {
  [CONFIG_PURPOSE]: "config",
  upgrade: "upgrade",
  reboot: "reboot",
  repair: "reboot",
};

/** Marks the waiting machines whose rollout has failed on a machine of another set. */
export async function withClusterStops(
  facts: SlotFacts,
  set: Resource<typeof MachineSet>,
  inputs: SlotInputs,
  checking: Checking,
): Promise<SlotFacts> {
  // While the set is busy or stopped itself, the other sets change nothing for its queue.
  const isDecisive = candidatesOf(facts).length > 0;
  const queue = [...isDecisive ? queueOf(facts) : [], ...listUnstarted(facts)]
    .filter((member) => isStoppable(member, inputs));
  if (queue.length === 0) return facts;
  const labels = { [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "" };
  const statuses = byId(await checking.reader.list(MachineRolloutStatus, { labels }));
  const recordsOf = (machine: string): Records => statuses.get(machine)?.spec;
  const rolloutsOf = ({ id, purpose = CONFIG_PURPOSE }: SlotMember): RolloutKey[] =>
    queuedRollouts(recordsOf(id), OPERATIONS[purpose]);
  const waiting = new Set(queue.flatMap(rolloutsOf));
  if (waiting.size === 0) return facts;

  const isSameRollout = ({ machine }: MachineSlot): boolean =>
    runningRollouts(recordsOf(machine)).some((key) => waiting.has(key));
  const sets = await readOtherSets(set, checking.reader);
  const found = await Promise.all(sets.map(async (other): Promise<Failure[]> => {
    const recheck = {
      changed: (await listChanged(other, checking.reader, facts.nowMs)).filter(isSameRollout),
      holders: listRunningHolders(other).filter(isSameRollout),
      isDecisive,
      nowMs: facts.nowMs,
    };
    return (await findRegressions(recheck, checking)).map((failed) => ({
      regression: regressionOf(failed, other),
      records: recordsOf(failed.slot.machine),
      rollouts: runningRollouts(recordsOf(failed.slot.machine)),
    }));
  }));
  const failures = found.flat();
  const stoppedBy = new Map<string, Regression>();
  for (const member of queue) {
    const queued = rolloutsOf(member);
    const failure = failures.find(({ records, rollouts }) =>
      rollouts.some((key) => queued.includes(key)) &&
      !runsWithdrawnFault(recordsOf(member.id), records)
    );
    if (failure !== undefined) stoppedBy.set(member.id, failure.regression);
  }
  return { ...facts, stoppedBy };
}

/** Adds the machines of the cluster that are unhealthy after their reboot, if another reboot waits. */
export async function withFailedReboots(
  facts: SlotFacts,
  set: Resource<typeof MachineSet>,
  inputs: SlotInputs,
  checking: Checking,
): Promise<SlotFacts> {
  const { current: { reboots: holders = [] }, reboots = [], nowMs } = facts;
  const unstarted = new Set(
    facts.members.filter(({ isUnstarted }) => isUnstarted).map(({ id }) => id),
  );
  if (reboots.every(({ id }) => holders.includes(id) && !unstarted.has(id))) return facts;
  const isDecisive = assignReboots(facts).some((id) => !holders.includes(id));
  const sets = [inputs, ...await readOtherSets(set, checking.reader)];
  const failed = await Promise.all(sets.map(async (each) => {
    const { rebooted = [] } = (each === inputs ? facts.current : each.stored?.spec) ?? {};
    const rebooting = await listRebooting(each, checking.reader);
    const changed = listAccountable(rebooted, each).filter(({ machine }) =>
      !rebooting.has(machine)
    );
    const found = await findRegressions({ changed, holders: [], isDecisive, nowMs }, checking);
    return found.map((failure) => regressionOf(failure, each));
  }));
  return { ...facts, failedReboots: failed.flat() };
}

/** The machines whose requested reboot has neither ended nor failed. They are meant to be down. */
async function listRebooting(
  { disruptions }: SlotInputs,
  reader: SlotReader,
): Promise<Set<string>> {
  const rebooting = new Set<string>();
  for (const { metadata: { id }, spec } of disruptions) {
    if (spec.rebootSlot !== RebootSlot.HELD) continue;
    if (!isFailedPhase((await reader.find(MachineObservation, id))?.spec.phase)) rebooting.add(id);
  }
  return rebooting;
}

async function readOtherSets(
  { metadata }: Resource<typeof MachineSet>,
  reader: SlotReader,
): Promise<SlotInputs[]> {
  const labels = { [LABEL_CLUSTER]: metadata.labels[LABEL_CLUSTER] ?? "" };
  const sets = await reader.list(MachineSet, { labels });
  return await Promise.all(
    sets.filter((set) => set.metadata.id !== metadata.id).map((set) =>
      readInputs(SLOT_INPUTS, set, reader)
    ),
  );
}

/** The change of a broken machine costs no capacity, and may fix the other set too. */
function isStoppable(
  { purpose, isBroken }: SlotMember,
  { cluster, talosUpgrade, kubernetesRollout }: SlotInputs,
): boolean {
  if (isBroken || purpose === REPAIR_PURPOSE) return false;
  const isRollback = purpose === "upgrade"
    ? isReverting(cluster?.spec.talosVersion ?? "", talosUpgrade)
    : kubernetesRollout?.spec.isReverting;
  return !isRollback;
}

/** Whether a machine has received an edited or reverted change that has not passed on the unhealthy one. */
function runsWithdrawnFault(own: Records, unhealthy: Records): boolean {
  const listWithdrawn = (records: Records): MachineRollout[] =>
    records?.rollouts.filter(({ isSuperseded, received }) =>
      isSuperseded && received !== undefined
    ) ?? [];
  const faults = listWithdrawn(unhealthy).filter((record) => !isDone(record)).map(({ change }) =>
    keyOfChange(change)
  );
  const running = lastRollouts(own);
  return listWithdrawn(own).map(({ change }) => keyOfChange(change))
    .some((key) => running.includes(key) && faults.includes(key));
}

/**
 * The machines that a set has changed. Those of a finished set count while they are observed, and
 * those that reboot once their failure is stored. One that is switched off stops only its own set.
 */
async function listChanged(
  inputs: SlotInputs,
  reader: SlotReader,
  nowMs: number,
): Promise<MachineSlot[]> {
  const { slots = [], changed = [] } = inputs.stored?.spec ?? {};
  const holders = new Set(slots.map(({ machine }) => machine));
  const returned = changed.filter(({ machine }) => !holders.has(machine));
  const known = new Set(returned.map(({ machine }) => machine));
  const labels = { [LABEL_MACHINE_SET]: inputs.stored?.metadata.id ?? "" };
  const observed = (await reader.list(MachineObservation, { labels }))
    .filter(({ metadata }) => !known.has(metadata.id));
  const failed = observed.filter(({ spec }) => isFailedPhase(spec.phase)).map(slotOf);
  const finished = observed
    .filter(({ metadata, spec }) => spec.phase === Phase.PASSED && !holders.has(metadata.id))
    .sort((a, b) => Number(a.spec.slotNumber - b.spec.slotNumber))
    .map(slotOf);
  const summaries = byId(inputs.summaries);
  const all = [...failed, ...trimBaselines(finished), ...returned];
  return listAccountable(all, inputs).filter(({ machine }) => {
    const silentSince = summaries.get(machine)?.spec.silentSince;
    return silentSince === undefined || nowMs - instantMs(silentSince) < SKIPPED_MS;
  });
}

function slotOf({ metadata, spec }: Resource<typeof MachineObservation>): MachineSlot {
  return create(MachineSlotSchema, {
    machine: metadata.id,
    purpose: spec.operation === Operation.UPGRADE ? "upgrade" : CONFIG_PURPOSE,
    tolerated: spec.tolerated,
    baseline: spec.baseline,
    wasWell: spec.tolerated.length === 0,
  });
}

/** The machines in the health gate of a change that was not meant to take them down. */
function listRunningHolders(inputs: SlotInputs): MachineSlot[] {
  const statuses = byId(inputs.statuses);
  const maySkip = createSkipRule(inputs);
  return listAccountable(inputs.stored?.spec.slots ?? [], inputs).filter(({ machine, purpose }) => {
    const { gate, preRebootBootId } = statuses.get(machine)?.spec ?? {};
    if (purpose !== CONFIG_PURPOSE || preRebootBootId !== "") return false;
    return gate === GateState.LOST ? !maySkip(machine) : gate === GateState.PENDING;
  });
}
