// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The scheduler: the one controller that lets a running machine change, whatever the operation.
 *
 * An operation requests a rollout slot in its own status, makes its calls while it holds the slot, and
 * returns the slot when the observer says that the machine has passed. A new operation adds its
 * request to `scheduling/slot_facts.ts`, and checks that it holds a slot before each call.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import { type Controller, defineController } from "../../lib/cosi/controller.ts";
import { type Resource } from "../../lib/cosi/resource.ts";
import { MachineSet } from "../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { checkEtcd, type EtcdPort } from "./scheduling/etcd_check.ts";
import { type HealthPorts } from "./gate/gate.ts";
import { type EtcdCheck, listEnded, planSlots, withWaveReleased } from "./scheduling/slot_plan.ts";
import { withYieldedRepair } from "./scheduling/repair_slot.ts";
import { listUnstarted, queueOf, type SlotFacts } from "./scheduling/slot_queue.ts";
import { markUnavailable, withEtcdMutex } from "../safety/etcd/mutex.ts";
import { withBaselines } from "./scheduling/baselines.ts";
import { withRebooted } from "./scheduling/reboot_slots.ts";
import { withRolloutEnd } from "./scheduling/rollout_end.ts";
import { readSlotFacts } from "./scheduling/slot_facts.ts";
import { type Checking, SLOT_INPUTS, type SlotInputs } from "./scheduling/slot_inputs.ts";
import { withRegressions, withStoppedSlots } from "./scheduling/stops.ts";
import { withClusterStops, withFailedReboots } from "./scheduling/cluster_stops.ts";
import { createBaselineReader } from "./gate/preflight.ts";

/** Gathers the facts of one set in the order of the decisions. `planSlots` stores the result. */
async function schedule(
  set: Resource<typeof MachineSet>,
  inputs: SlotInputs,
  checking: Checking,
  clock: Clock,
): Promise<SlotFacts> {
  const { reader } = checking;

  // Read the requests, the set's limits, and the pauses and windows that hold them.
  let facts = await readSlotFacts(set, inputs, reader, clock);
  facts = await withYieldedRepair(facts, inputs.repairs, reader);
  facts = await withRebooted(facts, inputs, reader);

  // Store the returned slots first. Their machines count as changed from now on.
  facts = withWaveReleased(facts);
  if (listEnded(facts).length > 0) return facts;

  // Without a request, forget the changed machines once their rollout has ended.
  const queue = queueOf(facts);
  if (queue.length === 0) facts = await withRolloutEnd(facts, inputs, reader);

  // A held set needs no health check, unless a machine is exempt.
  const isChangeDue = queue.some(({ hold }) => hold === undefined);

  // Stop while a changed machine is unhealthy, in this set or another. Broken machines go on.
  if (isChangeDue || listUnstarted(facts).length > 0) {
    facts = await withRegressions(facts, inputs, checking);
    facts = await withClusterStops(facts, set, inputs, checking);
  }
  facts = withStoppedSlots(facts);
  facts = await withFailedReboots(facts, set, inputs, checking);

  // Record the health of the next machines, so that the observer can compare it after the change.
  return isChangeDue ? await withBaselines(facts, inputs, checking) : facts;
}

/** Creates the scheduler. A control plane gets or returns a slot only after etcd was asked. */
export function machineSetSlotsController(
  ports: HealthPorts & { readonly talos: EtcdPort; readonly clock: Clock },
): Controller {
  const { talos, clock } = ports;
  const readBaseline = createBaselineReader(ports);
  // For each set, an assigned slot that may not be stored yet. By the set's next reconciliation the
  // slot is either stored or lost.
  const assigned = new Map<string, EtcdCheck>();
  return defineController({
    name: "rollout.MachineSetSlotsController",
    primary: MachineSet,
    inputs: SLOT_INPUTS,
    output: MachineSetSlots,
    gather: async (set, reader, { inputs, signal }) => {
      assigned.delete(set.metadata.id);
      return await schedule(set, inputs, { ports, readBaseline, reader, signal }, clock);
    },
    plan: (_set, facts) => planSlots(facts),
    act: ({ metadata: { id, labels } }, question, options) =>
      withEtcdMutex(talos, labels[LABEL_CLUSTER] ?? "", async () => {
        const refusal = await checkEtcd(talos, question, options);
        if (refusal !== undefined) {
          const { lastNumber, changed = [] } = options.facts.current;
          return { ...refusal, lastNumber, changed: [...changed] };
        }
        if (question.kind === "returned") return;
        assigned.set(id, question);
        markUnavailable(talos, {
          machine: question.machine,
          isPending: () => assigned.get(id) === question,
        });
      }),
    finalize: ({ metadata }) => Promise.resolve(void assigned.delete(metadata.id)),
  });
}
