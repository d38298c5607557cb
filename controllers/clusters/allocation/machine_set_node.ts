// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The controller that allocates machines to machine sets and decides when removed machines may
 * leave.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  every,
  type FactsOf,
  lookup,
  many,
  one,
  parent,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Metadata, type Resource } from "../../../lib/cosi/resource.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import {
  MachineSet,
  MachineSetNode,
  NodeForceDestroyRequest,
} from "../../../resources/cluster/machine_set.ts";
import { MachineSetAllocation } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_SCALED_DOWN,
  LABEL_CLUSTER,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { MachineClass, MachineStatus } from "../../../resources/machine/machine.ts";
import { findHold, type HoldState } from "../../../resources/maintenance/hold.ts";
import { allocationOf } from "../../../resources/cluster/set_allocation.ts";
import { readDomains } from "../../shared/failure_domains.ts";
import { OBSERVED_SOURCES } from "../../shared/observed.ts";
import {
  type AllocationFacts,
  countMissing,
  planAllocation,
  type RemovalStage,
} from "./allocation_plan.ts";
import { CANDIDATE_INPUTS, findDemand, listMisfits } from "./candidates.ts";
import { nodesOf, type SetMember, setMembersOf, withDomains } from "./members.ts";
import type { NodePort } from "./node_port.ts";
import { replacementsOf } from "./replacements.ts";
import { findSupply, type Supply } from "./supply.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import { HEALTH_SOURCES, type HealthPorts, inspect } from "../../rollout/gate/gate.ts";
import { withHealth } from "./member_health.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { wasConfigured } from "../../config/install/installation_plan.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { awaitsConsent } from "../../../resources/cluster/wipe_consent.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { RemovalStep } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import {
  ENDPOINT_REMOVAL_SOURCES,
  readEndpointRemovals,
} from "../../safety/risk/endpoint_removal.ts";
import { ACCEPTANCE, findRiskHold } from "../../safety/risk_decision.ts";
import { findHeldRemovals } from "../../safety/risk/unplanned_removals.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { protectsMachines } from "../../../resources/cluster/deletion_protection.ts";
import { OperationReason } from "../../../resources/reasons/operation.ts";
import { RISK_POLICY_ID, RiskPolicy } from "../../../resources/risk/risk.ts";
import { HOLDS } from "../../shared/holds.ts";
import { createStabilityCheck } from "../../rollout/gate/preflight.ts";
import { isReleased } from "../../../resources/cluster/release.ts";

const INPUTS = {
  classes: unread(every(MachineClass)),
  nodes: many(MachineSetNode, LABEL_MACHINE_SET),
  machines: many(ClusterMachine, LABEL_MACHINE_SET),
  statuses: many(ClusterMachineStatus, LABEL_MACHINE_SET),
  inventories: unread(many(MachineStatus, LABEL_MACHINE_SET)),
  provided: unread(many(MachineStatus, LABEL_MACHINE_REQUEST_SET)),
  version: unread(parent(ClusterConfigVersion, LABEL_CLUSTER)),
  holds: HOLDS,
  bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER),
  removals: lookup(ClusterMachineConfigStatus, NodeForceDestroyRequest),
  endpoint: ENDPOINT_REMOVAL_SOURCES,
  acceptance: ACCEPTANCE,
  policy: lookup(RiskPolicy, ClusterRepairStatus),
  health: HEALTH_SOURCES,
  observed: OBSERVED_SOURCES,
  current: one(MachineSetAllocation),
  ...CANDIDATE_INPUTS,
};

/** The controller's dependencies. */
export interface AllocationPorts extends HealthPorts {
  readonly nodes: NodePort;
  /**
   * How long allocation from a class waits after a set or an explicit node of the cluster was
   * created, in ms. A template is applied resource by resource, and the machines that it names must
   * stay free.
   */
  readonly settleMs?: number;
}

const SETTLE_MS = 1_500;

/** Creates the controller that scales machine sets. */
export function machineSetNodeController(ports: AllocationPorts): Controller {
  const checkStability = createStabilityCheck(ports);
  return defineController({
    name: "cluster.MachineSetNodeController",
    primary: MachineSet,
    inputs: INPUTS,
    output: MachineSetAllocation,
    // Two sets must not allocate the same machine.
    concurrency: 1,
    gather: async (set, reader, { inputs, signal }) => {
      const facts = await gatherAllocationFacts(set, inputs, reader, ports);
      const hasEtcd = facts.hasEtcd && isControlPlane(set.metadata) &&
        set.metadata.phase === "running";
      const checking = {
        hasEtcd,
        checkStability,
        inspect: (id: string) => inspect(id, { ports, reader, signal }),
        reader,
        signal,
      };
      const members = await withHealth(facts.members, checking);
      return { ...facts, members };
    },
    plan: planAllocation,
    act: async (set, changes, { facts: { nodes, unnamedSurplus } }) =>
      await ports.nodes.write(set, nodes, changes) ? {} : { unnamedSurplus },
  });
}

async function gatherAllocationFacts(
  set: Resource<typeof MachineSet>,
  inputs: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
  { clock, nodes: port, settleMs = SETTLE_MS }: AllocationPorts,
): Promise<AllocationFacts> {
  const { nodes, machines, statuses, bootstrap, current } = inputs;
  const risks = await readEndpointRemovals(nodes.map(({ metadata }) => metadata), reader);
  const listed = setMembersOf(nodes, machines, statuses, clock.nowMs()).map((member) => {
    const risk = risks.get(member.id);
    return risk ? { ...member, riskHold: findRiskHold([risk], inputs.acceptance) } : member;
  });
  const members = withDomains(
    listed,
    await readDomains(reader, set.metadata.labels[LABEL_CLUSTER] ?? "", listed),
  );
  const lock = findAllocationHold(set, inputs.holds);
  const demand = await findDemand(set, reader);
  const isProtected = protectsMachines(
    (await reader.find(Cluster, inputs.acceptance.cluster))?.metadata,
    await reader.find(RiskPolicy, RISK_POLICY_ID),
  );
  const waiting = nodesOf(members).filter((node) => awaitsConsent(node, isProtected));
  // A machine that may still stay keeps its place.
  const kept = waiting.filter(({ annotations }) => !(ANNOTATION_SCALED_DOWN in annotations));
  const count = lock === undefined ? countMissing(set, members) - kept.length : 0;
  const writtenMs = await lastWrittenMs(set, members, reader);
  const nowMs = clock.nowMs();
  // The absolute value keeps a clock that was set back from blocking allocation.
  const unsettledMs = Math.max(0, settleMs - Math.abs(nowMs - writtenMs));
  let supply: Supply = { free: [], shortage: "" };
  if (count > 0 && unsettledMs === 0) {
    supply = demand === undefined
      ? { free: [], shortage: `machine class "${allocationOf(set)?.name}" does not exist` }
      : await findSupply(set, { demand, count, former: current?.spec.former ?? [] }, reader);
  }
  const taken = new Set<string>();
  for (const { named } of replacementsOf(members)) {
    if (await reader.find(MachineSetNode, named) !== undefined) taken.add(named);
  }
  return {
    members,
    removals: await readRemovals(members, reader),
    current,
    unnamedSurplus: current?.spec.unnamedSurplus ?? 0,
    cancelable: port.listCancelable(nodesOf(members)),
    lock,
    isProtected,
    repaired: new Set(
      (await reader.find(ClusterRepairStatus, inputs.acceptance.cluster))?.spec.cases
        .flatMap(({ machine, step }) => step === "replacing" ? machine : []),
    ),
    protection: waiting.length > 0 ? await readProtection(inputs, reader) : undefined,
    supply,
    taken,
    unsettledMs,
    nowMs,
    jumpMs: inputs.holds.clockJumpMs,
    hold: findHold(inputs.holds, "request", { nowMs }),
    misfits: demand === undefined ? [] : await listMisfits(demand, reader),
    hasEtcd: bootstrap?.spec.bootstrapped === true,
    starter: bootstrap?.spec.bootstrapped === false ? bootstrap.spec.etcdMachines[0] : undefined,
  };
}

/** Why the unplanned removals of the cluster have not started. */
async function readProtection(
  { acceptance }: FactsOf<typeof INPUTS>,
  reader: ReaderOf<typeof INPUTS>,
): Promise<Reason> {
  const labels = { [LABEL_CLUSTER]: acceptance.cluster };
  const nodes = (await reader.list(MachineSetNode, { labels })).map(({ metadata }) => metadata);
  return findRiskHold(findHeldRemovals(nodes).map(({ risk }) => risk), acceptance) ??
    OperationReason.MachineSetScaling(
      "deletion protection waits briefly for further deletions before a machine leaves",
    );
}

/** A vacancy in a restored state may belong to a machine that has joined since the backup. */
function findAllocationHold(
  { metadata }: Resource<typeof MachineSet>,
  holds: HoldState,
): Reason | undefined {
  const { unlisted = [] } = holds.restore ?? {};
  return unlisted.length > 0
    ? BackupReason.MembersNotReadopted(metadata.labels[LABEL_CLUSTER] ?? "", unlisted)
    : findHold(holds, "allocate")?.blocker;
}

async function readRemovals(
  members: readonly SetMember[],
  reader: ReaderOf<typeof INPUTS>,
): Promise<Map<string, RemovalStage>> {
  const stages = new Map<string, RemovalStage>();
  for (const { id, membership, node } of members) {
    const machine = membership === "leaving" && isRemovalCancelable(node.metadata) &&
      await reader.find(ClusterMachine, id);
    if (!machine) continue;
    const status = await reader.find(ClusterMachineConfigStatus, id);
    const { isCleared = false, step = RemovalStep.NONE } = status?.spec.removal ?? {};
    // A release that outlived its removal would skip the guards of the next one.
    const isForced = isReleased(await reader.find(NodeForceDestroyRequest, id), node, machine);
    const isPast = isCleared || isForced || machine.metadata.phase !== "running" ||
      !wasConfigured(status);
    stages.set(id, isPast ? "cleared" : step > RemovalStep.DRAIN ? "drained" : "draining");
  }
  return stages;
}

/** The time of the last client write that the next allocation could conflict with. */
async function lastWrittenMs(
  set: Resource<typeof MachineSet>,
  members: readonly SetMember[],
  reader: ReaderOf<typeof INPUTS>,
): Promise<number> {
  const isFromClass = ({ metadata }: SetMember["node"]): boolean =>
    LABEL_FROM_CLASS in metadata.labels;
  const latest = (times: readonly Metadata["created"][]): number =>
    times.reduce((high, time) => Math.max(high, instantMs(time)), -Infinity);
  if (allocationOf(set) === undefined) {
    const nodes = members.filter(({ membership }) => membership === "staying").map((
      { node },
    ) => node);
    return latest(
      nodes.some(isFromClass) ? [set, ...nodes].map(({ metadata }) => metadata.updated) : [],
    );
  }
  if (countMissing(set, members) === 0) return -Infinity;
  const labels = { [LABEL_CLUSTER]: set.metadata.labels[LABEL_CLUSTER] ?? "" };
  const named = (await reader.list(MachineSetNode, { labels })).filter((node) =>
    !isFromClass(node)
  );
  return latest(
    [...await reader.list(MachineSet, { labels }), ...named].map(({ metadata }) =>
      metadata.created
    ),
  );
}
