// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The controller that assigns rollout slots. It alone decides which machines of a set may change
 * now.
 *
 * A machine requests and returns a slot through fields of its ClusterMachineConfigStatus, its
 * MachineUpgrade or, for a requested reboot, its MachineDisruption. Any new operation that disrupts
 * machines must be added here, and must check that it holds a slot before each call.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  first,
  type Identified,
  many,
  one,
  parent,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { GateState, SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import {
  DisruptionPurpose,
  MachineDisruptionSpec_Step as Step,
  RebootSlot,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import { disruptionBudgetOf, limitOfSet } from "../../../resources/cluster/disruption_budget.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { settingsOf } from "../../../resources/cluster/settings.ts";
import { ClusterMachineConfig } from "../../../resources/config/machine_config.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterRepairStatus,
  needsSlot,
  REPAIR_PURPOSE,
} from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import { findHold, findMachineHold, findRepairHold } from "../../../resources/maintenance/hold.ts";
import { OTHER_TARGETS } from "../../shared/talos_target.ts";
import { checkEtcd, type EtcdPort } from "./etcd_check.ts";
import { hasCanary, hasWaves, parallelismOf, upgradeLimitOf } from "./parallelism.ts";
import { createHealthGate, HEALTH_SOURCES, type HealthPorts } from "../gate/gate.ts";
import { findById, MEMBER_INPUTS, withHealth } from "./slot_health.ts";
import { type EtcdCheck, planSlots, withWaveReleased } from "./slot_plan.ts";
import { withYieldedRepair } from "./repair_slot.ts";
import type { SlotFacts, SlotMember } from "./slot_queue.ts";
import { markUnavailable, withEtcdMutex } from "../../safety/etcd/mutex.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { listConnected } from "../../safety/etcd/survey.ts";
import { listRebootFreeRequests, needsRebootStill } from "./reboot_free.ts";
import { isBeingRemoved } from "../../../resources/cluster/node_removal.ts";
import { storedCondition } from "../../safety/evidence/condition.ts";
import { RiskPolicy } from "../../../resources/risk/risk.ts";
import { findWaveChange } from "./wave_change.ts";

const INPUTS = {
  machines: many(ClusterMachine, LABEL_MACHINE_SET),
  ...MEMBER_INPUTS,
  configs: quiet(many(ClusterMachineConfig, LABEL_MACHINE_SET)),
  bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER),
  maintenance: parent(ClusterMaintenance, LABEL_CLUSTER),
  repairs: parent(ClusterRepairStatus, LABEL_CLUSTER),
  disruptions: many(MachineDisruption, LABEL_MACHINE_SET),
  budget: quiet(parent(ClusterDisruptions, LABEL_CLUSTER)),
  policy: first(every(RiskPolicy)),
  stored: one(MachineSetSlots),
  health: HEALTH_SOURCES,
  peers: OTHER_TARGETS,
};

type Inputs = FactsOf<typeof INPUTS>;

export function machineSetSlotsController(
  ports: HealthPorts & { readonly talos: EtcdPort; readonly clock: Clock },
): Controller {
  const { talos, clock } = ports;
  const gate = createHealthGate(ports);
  // For each set, an assigned slot that may not be stored yet. By the set's next reconciliation the
  // slot is either stored or lost.
  const assigned = new Map<string, EtcdCheck>();
  return defineController({
    name: "rollout.MachineSetSlotsController",
    primary: MachineSet,
    inputs: INPUTS,
    output: MachineSetSlots,
    gather: async (set, reader, { inputs, signal }) => {
      assigned.delete(set.metadata.id);
      const facts = await gatherSlotFacts(set, inputs, reader, clock);
      const yielded = await withYieldedRepair(facts, inputs.repairs, reader);
      return await withHealth(withWaveReleased(yielded), inputs, { gate, reader, signal });
    },
    plan: (_set, facts) => planSlots(facts),
    act: ({ metadata: { id, labels } }, question, options) =>
      withEtcdMutex(talos, labels[LABEL_CLUSTER] ?? "", async () => {
        const refusal = await checkEtcd(talos, question, options);
        if (refusal !== undefined) {
          const { lastNumber, changed = [] } = options.facts.current;
          return { ...refusal, lastNumber, changed: [...changed] };
        }
        assigned.set(id, question);
        markUnavailable(talos, {
          machine: question.machine,
          isPending: () => assigned.get(id) === question,
        });
      }),
    finalize: ({ metadata }) => Promise.resolve(void assigned.delete(metadata.id)),
  });
}

async function gatherSlotFacts(
  set: Resource<typeof MachineSet>,
  inputs: Inputs,
  reader: ReaderOf<typeof INPUTS>,
  clock: Clock,
): Promise<SlotFacts> {
  const { stored } = inputs;
  const etcd = isControlPlane(set.metadata) && inputs.bootstrap?.spec.bootstrapped
    ? await listConnected(inputs.machines, reader)
    : undefined;
  return {
    members: listMembers(set, inputs, etcd !== undefined, clock.nowMs()),
    hasCanary: hasCanary(set),
    current: { slots: [], reason: "", ...stored?.spec, lastNumber: lastNumberOf(inputs) },
    limit: limitOf(set, etcd !== undefined),
    maxUnavailable: settingsOf(inputs.cluster?.metadata).maxUnavailable,
    upgradeLimit: upgradeLimitOf(set),
    ...rebootsOf(set, inputs),
    etcd,
    changedMs: stored && instantMs(stored.metadata.updated ?? stored.metadata.created),
    hold: findHold(inputs.maintenance?.spec, clock.nowMs()),
    nowMs: clock.nowMs(),
  };
}

/** As many workers reboot at once as the disruption budget allows. */
function rebootsOf(
  set: Resource<typeof MachineSet>,
  { disruptions, cluster, policy }: Inputs,
): Pick<SlotFacts, "reboots" | "rebootLimit"> {
  const budget = disruptionBudgetOf(settingsOf(cluster?.metadata), policy, false);
  return {
    reboots: disruptions
      .filter(({ spec }) => [RebootSlot.REQUESTED, RebootSlot.HELD].includes(spec.rebootSlot))
      .sort((a, b) => instantMs(a.spec.since) - instantMs(b.spec.since))
      .map(({ metadata: { id }, spec: { isBroken } }) => ({ id, isBroken })),
    rebootLimit: isControlPlane(set.metadata)
      ? 1
      : limitOfSet(budget, set, DisruptionPurpose.REBOOT),
  };
}

/**
 * Decides whether the rollout may continue without a lost worker, whose change may be the cause.
 * Another worker must be ready with that change, or with the configuration that has replaced it.
 */
function createSkipRule(
  { statuses, summaries, stored }: Inputs,
): (machine: string) => boolean {
  const ready = byId(summaries.filter(({ spec }) => spec.ready && spec.configUpToDate));
  if (stored?.spec.changed.some(({ machine }) => ready.has(machine))) return () => true;
  const outdated = byId(summaries.filter(({ spec }) => !spec.configUpToDate));
  const applying = byId(statuses.filter(({ spec }) => spec.applyingSha256));
  return (machine) => ready.size > 0 && outdated.has(machine) && !applying.has(machine);
}

/** A machine that has moved here still has the numbers that it returned to its former set. */
function lastNumberOf({ stored, statuses, upgrades }: Inputs): bigint {
  return [...statuses, ...upgrades].reduce(
    (last, { spec: { returnedSlot = 0n } }) => returnedSlot > last ? returnedSlot : last,
    stored?.spec.lastNumber ?? 0n,
  );
}

function byId<R extends Identified>(resources: readonly R[]): Map<string, R> {
  return new Map(resources.map((each) => [each.metadata.id, each]));
}

function listMembers(
  set: Resource<typeof MachineSet>,
  inputs: Inputs,
  hasEtcd: boolean,
  nowMs: number,
): SlotMember[] {
  const [statuses, summaries] = [byId(inputs.statuses), byId(inputs.summaries)];
  const [configs, upgrades, nodes] = [
    byId(inputs.configs),
    byId(inputs.upgrades),
    byId(inputs.nodes),
  ];
  const held = new Map(inputs.stored?.spec.slots.map(({ machine, purpose }) => [machine, purpose]));
  const waiting = new Set(inputs.budget?.spec.waits.map(({ machine }) => machine));
  const hasYielded = inputs.statuses.some(({ spec }) => !spec.gate && needsRebootStill(spec));
  const rebootFree = new Set(
    hasYielded ? listRebootFreeRequests(inputs.statuses, inputs.configs) : [],
  );
  const maySkip = createSkipRule(inputs);
  const maintenance = inputs.maintenance?.spec;
  return inputs.machines.map(({ metadata }) => {
    const { id } = metadata;
    const [config, upgrade] = [statuses.get(id)?.spec, upgrades.get(id)?.spec];
    const [summary, node] = [summaries.get(id), nodes.get(id)?.metadata];
    const { gate, returnedSlot: returned } = (held.get(id) === "upgrade" ? upgrade : config) ?? {};
    const isLeaving = isBeingRemoved(metadata, node);
    const configVersion = String(configs.get(id)?.metadata.version ?? "");
    const sentVersion = config?.applyingSha256
      ? configVersion
      : config?.clusterMachineConfigVersion;
    const member = withRepair(
      {
        id,
        // The upgrade goes first: the configuration may need the new Talos version.
        slotRequest: isLeaving
          ? undefined
          : upgrade?.slotRequest || config?.slotRequest || undefined,
        purpose: upgrade?.slotRequest ? "upgrade" : "",
        returned,
        isLeaving,
        isSkipped: gate === GateState.SKIPPED || gate === GateState.LOST && !hasEtcd && maySkip(id),
        isConnected: LABEL_CONNECTED in (summary?.metadata.labels ?? {}),
        isNew: !(ANNOTATION_WAS_READY in (summary?.metadata.annotations ?? {})),
        isBroken: summary !== undefined && storedCondition(summary.spec, nowMs) === "broken",
        isExempt: maintenance?.pause?.except.includes(id) === true &&
          !findMachineHold(maintenance, id, nowMs),
        isWaiting: waiting.has(id),
        goesFirst: rebootFree.has(id),
        configVersion,
        sentVersion: Number(sentVersion ?? 0),
        isUpToDate: config?.clusterMachineConfigVersion === configVersion &&
          !config.lastConfigError && !config.applyingSha256 && !machineLockOf(node),
      },
      inputs,
      nowMs,
    );
    const findChange = () => findWaveChange(configs.get(id), statuses.get(id));
    return hasWaves(set, inputs.policy) && !member.purpose ? { ...member, findChange } : member;
  });
}

/**
 * A repair holds its slot for as long as its case needs one. While its machine still serves and is
 * not drained, a change goes first: the repair's guards may wait for that fix.
 */
function withRepair(member: SlotMember, inputs: Inputs, nowMs: number): SlotMember {
  const { maintenance, repairs, stored, summaries, disruptions } = inputs;
  const yields = () =>
    findById(summaries, member.id)?.spec.degradedSince &&
    findById(disruptions, member.id)?.spec.step !== Step.READY &&
    [...inputs.statuses, ...inputs.upgrades].some(({ spec }) => spec.slotRequest);
  const open = repairs?.spec.cases.find((each) =>
    each.machine === member.id && needsSlot(each) && !yields()
  );
  const slot = stored?.spec.slots.find(({ machine }) => machine === member.id);
  if (slot?.purpose === REPAIR_PURPOSE) {
    return { ...member, returned: open === undefined ? slot.number : undefined };
  }
  if (open?.step !== "queued" || member.isLeaving) return member;
  const isExempt = findRepairHold(maintenance?.spec, nowMs) === undefined;
  return { ...member, slotRequest: SlotRequest.UNHEALTHY, purpose: REPAIR_PURPOSE, isExempt };
}

/**
 * How many machines may be unavailable at once. Control planes have no limit before the bootstrap.
 */
export function limitOf({ metadata, spec }: Resource<typeof MachineSet>, hasEtcd: boolean): number {
  if (isControlPlane(metadata)) return hasEtcd ? 1 : Number.POSITIVE_INFINITY;
  return parallelismOf(spec.updateStrategy, spec.updateStrategyConfig) ?? Number.POSITIVE_INFINITY;
}
