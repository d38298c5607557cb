// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the health checks that come before a rollout slot is assigned: the re-check of the machines
 * that were already changed, and the baseline of the machines that are next.
 *
 * Nothing is checked while no machine waits, and the number of checks does not grow with the set.
 *
 * @module
 */

import {
  type FactsOf,
  lookup,
  many,
  parent,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import { instantMs, type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { SlotRequest } from "../../../proto/gen/batuta/controller_state_pb.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { isKubernetesUpgrading, KubernetesRollout } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { isPending, MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { describeLastChange } from "../../config/last_change.ts";
import { type Finding, regressions } from "../../safety/evidence/checks.ts";
import { type HealthGate, type HealthReader, WATCHED_MS } from "../gate/gate.ts";
import { selectForBaseline } from "./canary.ts";
import { listEnded } from "./slot_plan.ts";
import { candidatesOf, queueOf, RECENT, type Regression, type SlotFacts } from "./slot_queue.ts";
import { machineLockOf, toleratedOf } from "../../safety/guards/slot_state.ts";
import { ETCD_DOWN_MS, LOST_MS } from "../../safety/timers.ts";
import { isExemptFromChecks, staysInCluster } from "../../../resources/cluster/member_state.ts";

/** The state of the machines of a set. */
export const MEMBER_INPUTS = {
  statuses: many(ClusterMachineConfigStatus, LABEL_MACHINE_SET),
  upgrades: many(MachineUpgrade, LABEL_MACHINE_SET),
  kubernetesRollout: parent(KubernetesRollout, LABEL_CLUSTER),
  // These change often, so they trigger no reconcile. A waiting set polls, and the statuses above
  // trigger all other reconciles.
  summaries: quiet(many(ClusterMachineStatus, LABEL_MACHINE_SET)),
  nodes: quiet(many(MachineSetNode, LABEL_MACHINE_SET)),
  cluster: quiet(parent(Cluster, LABEL_CLUSTER)),
  clusterUpgrades: lookup(MachineUpgrade),
};

type Members = FactsOf<typeof MEMBER_INPUTS>;

interface Checking {
  readonly gate: HealthGate;
  readonly reader: HealthReader & ReaderOf<typeof MEMBER_INPUTS>;
  readonly signal: AbortSignal;
}

/** How many machines are checked for one purpose in one reconciliation. */
const BATCH = 32;
/** A slot holder is checked after this time, to say why the others wait, in ms. */
const EXPLAIN_AFTER_MS = 10_000;

/** Adds the results of the health checks to the facts. */
export async function withHealth(
  facts: SlotFacts,
  members: Members,
  checking: Checking,
): Promise<SlotFacts> {
  if (listEnded(facts).length > 0) return facts;
  const queue = queueOf(facts);
  if (queue.length === 0) {
    const isClusterUpgrading = await hasUnfinishedUpgrade(facts, members, checking);
    return { ...facts, isOngoing: isOngoing(facts, members), isClusterUpgrading };
  }
  if (facts.hold !== undefined && !queue.some(({ isExempt }) => isExempt)) return facts;
  const checked = { ...facts, regressions: await findRegressions(facts, members, checking) };
  const candidates = candidatesOf(checked);
  // The order of control planes, and whether one may go down, depends on the health of all.
  const next = facts.etcd !== undefined && candidates.length > 0
    ? facts.members
    : selectForBaseline(candidates, checked);
  const { gate, reader, signal } = checking;
  const baselines = await Promise.all(
    next.slice(0, BATCH).map(async ({ id }) => ({
      id,
      ...await gate.baseline(id, reader, signal),
    })),
  );
  return {
    ...checked,
    baselines: new Map(baselines.map(({ id, findings }) => [id, findings])),
    outcomes: new Map(baselines.map(({ id, outcomes }) => [id, outcomes])),
    unsettled: baselines.filter(({ id, findings, isSettled }) =>
      !isSettled || findings.some(({ check }) => check === "etcd") && isStarting(id, facts, members)
    ).map(({ id }) => id),
  };
}

/** etcd may start later than a short stabilization period ends, and must not be tolerated then. */
function isStarting(id: string, { etcd, nowMs }: SlotFacts, { summaries }: Members): boolean {
  const status = findById(summaries, id);
  return etcd !== undefined && status?.spec.stage === Stage.BOOTING &&
    Math.abs(nowMs - writtenMs(status.metadata)) < ETCD_DOWN_MS;
}

async function findRegressions(
  facts: SlotFacts,
  members: Members,
  { gate, reader, signal }: Checking,
): Promise<Regression[]> {
  const report = ({ machine, purpose }: MachineSlot, findings: readonly Finding[]) => {
    if (findings.length === 0) return [];
    const change = purpose === "upgrade"
      ? `the Talos upgrade to ${findById(members.upgrades, machine)?.spec.target?.version}`
      : describeLastChange(findById(members.statuses, machine));
    return [{ machine, change, findings }];
  };
  // While no slot is free, a recheck can only stop the rollout.
  const maxAgeMs = candidatesOf(facts).length === 0 ? WATCHED_MS : 0;
  const exempt = new Set(
    members.summaries.filter(isExemptFromChecks).map(({ metadata }) => metadata.id),
  );
  const rechecks = selectChanged(facts, members).map(async (slot) => {
    const change = {
      change: String(slot.number),
      tolerated: toleratedOf(slot),
      baseline: slot.baseline,
    };
    const { findings, isSettled } = await gate.recheck(
      slot.machine,
      change,
      reader,
      signal,
      maxAgeMs,
    );
    return report(slot, findings).map((regression) => ({ ...regression, isRecent: !isSettled }));
  });
  const holders = facts.current.slots.filter(({ since, purpose }) =>
    purpose !== "repair" && facts.nowMs - instantMs(since) >= EXPLAIN_AFTER_MS
  ).filter(({ machine }) => !exempt.has(machine)).slice(0, RECENT).map(async (slot) => {
    const findings = await gate.inspect(slot.machine, reader, signal, WATCHED_MS);
    return report(slot, regressions(findings, toleratedOf(slot)));
  });
  return (await Promise.all([...rechecks, ...holders])).flat();
}

/** The changed machines to check again: the first, the last few, and those that look unhealthy. */
function selectChanged({ current, members }: SlotFacts, inputs: Members): MachineSlot[] {
  const locked = lockedIn(inputs);
  const staying = new Set(members.filter(({ isLeaving }) => !isLeaving).map(({ id }) => id));
  const holders = new Set(current.slots.map(({ machine }) => machine));
  const summaries = new Map(inputs.summaries.map((each) => [each.metadata.id, each]));
  const dueAgain = new Map(
    inputs.upgrades.filter(({ spec }) => spec.standing === UpgradeState.DUE)
      .map(({ metadata, spec }) => [metadata.id, spec]),
  );
  const requests = new Set(
    members.filter(({ purpose }) => purpose === "upgrade").map(({ slotRequest }) => slotRequest),
  );
  // A rollback or another version must not be stopped by the machines that it may fix. An
  // unready machine is first in the upgrade order, so it still stops the ready machines.
  const isSuperseded = (machine: string): boolean =>
    dueAgain.has(machine) &&
    (requests.has(SlotRequest.UNHEALTHY) ||
      requests.has(SlotRequest.HEALTHY) && !dueAgain.get(machine)?.ill);
  // A set that has finished its upgrade keeps these entries only for the other sets.
  const pending = new Set(
    inputs.upgrades.filter(({ spec }) => isPending(spec)).map(({ metadata }) => metadata.id),
  );
  const isFinished = (machine: string): boolean => dueAgain.size === 0 && !pending.has(machine);
  const changed = (current.changed ?? []).filter(({ machine, purpose }) =>
    staying.has(machine) && !locked.has(machine) && !holders.has(machine) &&
    !(purpose === "upgrade" && (isSuperseded(machine) || isFinished(machine)))
  ).filter(({ machine }) => !isExemptFromChecks(summaries.get(machine)));
  const suspects = changed.filter(({ machine, wasWell }) => {
    const spec = summaries.get(machine)?.spec;
    return wasWell ? spec?.ready !== true : spec?.silentSince !== undefined;
  });
  const watched = changed.filter(({ baseline }) => baseline !== undefined);
  return [...new Set([...suspects.slice(0, BATCH), ...watched, ...changed.slice(-RECENT)])];
}

/**
 * Whether the rollout continues although no machine requests a slot. Upgrades request one slot at a
 * time, and right after a server restart no machine requests one.
 */
function isOngoing({ current: { changed = [] }, nowMs }: SlotFacts, members: Members): boolean {
  if (changed.length === 0) return false;
  const rollout = members.kubernetesRollout?.spec;
  // A rollback must not be stopped by the machines that it is meant to fix.
  if (rollout?.isReverting) return false;
  if (isKubernetesUpgrading(rollout)) return true;
  if (members.upgrades.some(({ spec }) => spec.standing === UpgradeState.DUE)) return true;
  const settled = new Set([...lockedIn(members), ...changed.map(({ machine }) => machine)]);
  return members.summaries.filter(staysInCluster).some(({ metadata: { id }, spec }) =>
    !settled.has(id) && !spec.configUpToDate && spec.lastConfigError === "" &&
    (!spec.silentSince || nowMs - instantMs(spec.silentSince) < LOST_MS)
  );
}

/**
 * Whether the upgraded machines of this set are still needed for a recheck. No machine is due while an
 * upgrade has failed, right after its version has changed, and right after a server restart.
 */
async function hasUnfinishedUpgrade(
  { current: { changed = [] }, nowMs }: SlotFacts,
  { cluster }: Members,
  { reader }: Checking,
): Promise<boolean> {
  if (cluster === undefined || !changed.some(({ purpose }) => purpose === "upgrade")) return false;
  const labels = { [LABEL_CLUSTER]: cluster.metadata.id };
  return (await reader.list(MachineUpgrade, { labels })).some(({ spec }) =>
    isPending(spec, cluster.spec.talosVersion) &&
    (spec.standing !== UpgradeState.AWAY || nowMs - instantMs(spec.since) < LOST_MS)
  );
}

/** The IDs of the locked machines. */
function lockedIn({ nodes }: Members): Set<string> {
  const locked = nodes.filter(({ metadata }) => machineLockOf(metadata) !== undefined);
  return new Set(locked.map(({ metadata }) => metadata.id));
}

/** The resource of one machine. */
export function findById<R extends Pick<Resource<typeof MachineUpgrade>, "metadata">>(
  resources: readonly R[],
  id: string,
): R | undefined {
  return resources.find(({ metadata }) => metadata.id === id);
}
