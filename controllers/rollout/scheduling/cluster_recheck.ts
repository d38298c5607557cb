// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Rechecks the machines that an upgrade has changed in other machine sets, before it starts further
 * workers. Within one set, the rollout slots do this.
 *
 * @module
 */

import {
  type FactsOf,
  group,
  lookup,
  many,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { describeFindings } from "../../safety/evidence/checks.ts";
import { HEALTH_SOURCES, type HealthPorts } from "../gate/gate.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { SKIPPED_MS } from "../../safety/timers.ts";
import { isExemptFromChecks } from "../../../resources/cluster/member_state.ts";
import { findRegressions } from "../observer/recheck.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

const INPUTS = {
  nodes: many(MachineSetNode, LABEL_CLUSTER),
  summaries: many(ClusterMachineStatus, LABEL_CLUSTER),
  slots: lookup(MachineSetSlots),
  health: HEALTH_SOURCES,
  observations: lookup(MachineObservation),
};

/** The input that lets a `gather` call {@linkcode recheckCluster}. It triggers no reconciliation. */
export const RECHECK_SOURCES = unread(quiet(group(INPUTS)));

/** An upgrade that is about to start further machines. */
export interface Recheck {
  readonly cluster: string;
  /** The machines that are next. */
  readonly next: readonly string[];
  /** Names the upgrade, for example `the Talos upgrade to 1.13.9`. */
  readonly change: string;
  /** Whether the machine of a returned slot has received this upgrade. */
  readonly isUpgraded: (slot: MachineSlot) => boolean;
  readonly nowMs: number;
}

/** A machine that passed the health gate in this upgrade, and is unhealthy now. */
export interface ClusterRegression {
  /** Names the machine, the component and the change. */
  readonly message: string;
  /** False while the failure may be a normal restart. */
  readonly isSettled: boolean;
  /** The next machines that have already had a Talos upgrade in this rollout. */
  readonly upgradedBefore?: readonly string[];
}

interface Checking {
  readonly ports: HealthPorts;
  readonly reader: ReaderOf<typeof INPUTS>;
  readonly signal: AbortSignal;
}

/** How many machines are checked in one reconciliation. */
const BATCH = 32;
/** How many of the last changed machines of a set are checked although their status is ready. */
const RECENT = 3;

/** Returns the regression that must keep the next machines from starting, if there is one. */
export async function recheckCluster(
  recheck: Recheck,
  { ports, reader, signal }: Checking,
): Promise<ClusterRegression | undefined> {
  const facts = await readInputs(INPUTS, { metadata: { id: recheck.cluster } }, reader);
  const readChanged = (sets: readonly string[]) =>
    Promise.all(
      sets.map(async (set) => (await reader.find(MachineSetSlots, set))?.spec.changed ?? []),
    );
  const ownSets = setsOf(facts.nodes.filter(({ metadata }) => recheck.next.includes(metadata.id)));
  // If workers of several sets are next, each of these sets must be able to stop the others.
  const changed = await readChanged(
    setsOf(facts.nodes).filter((set) => ownSets.length > 1 || set !== ownSets[0]),
  );
  const results = await Promise.all(
    select(changed, recheck, facts).map(async (slot) => {
      const question = {
        changed: [slot],
        holders: [],
        isDecisive: true,
        nowMs: ports.clock.nowMs(),
      };
      const [failed] = await findRegressions(question, { ports, reader, signal });
      const { findings = [], isRecent = true } = failed ?? {};
      if (findings.length === 0) return [];
      const failure = describeFindings(findings);
      return [{
        message: `${slot.machine} is unhealthy after ${recheck.change}: ${failure}`,
        isSettled: !isRecent,
      }];
    }),
  );
  const regressions = results.flat();
  const regression = regressions.find(({ isSettled }) => isSettled) ?? regressions[0];
  if (regression === undefined) return undefined;
  const upgradedBefore = (await readChanged(ownSets)).flat()
    .filter(({ machine, purpose }) => purpose === "upgrade" && recheck.next.includes(machine));
  return { ...regression, upgradedBefore: upgradedBefore.map(({ machine }) => machine) };
}

function setsOf(nodes: FactsOf<typeof INPUTS>["nodes"]): string[] {
  return [...new Set(nodes.map(({ metadata }) => metadata.labels[LABEL_MACHINE_SET] ?? ""))];
}

/**
 * Selects the upgraded machines to recheck: those that are not ready, and the last few of each set.
 */
function select(
  changed: readonly (readonly MachineSlot[])[],
  { isUpgraded, nowMs }: Recheck,
  { nodes, summaries }: FactsOf<typeof INPUTS>,
): MachineSlot[] {
  const active = new Set(
    nodes.filter(({ metadata }) =>
      metadata.phase === "running" && machineLockOf(metadata) === undefined
    ).map(({ metadata }) => metadata.id),
  );
  const statuses = new Map(summaries.map((each) => [each.metadata.id, each]));
  const isOff = (machine: string): boolean => {
    if (isExemptFromChecks(statuses.get(machine))) return true;
    const silentSince = statuses.get(machine)?.spec.silentSince;
    return silentSince !== undefined && nowMs - instantMs(silentSince) >= SKIPPED_MS;
  };
  const bySet = changed.map((slots) =>
    slots.filter((slot) => active.has(slot.machine) && isUpgraded(slot) && !isOff(slot.machine))
  );
  const suspects = bySet.flat().filter(({ machine, wasWell }) =>
    wasWell && statuses.get(machine)?.spec.ready !== true
  );
  const recent = bySet.flatMap((slots) => slots.slice(-RECENT));
  return [...new Set([...suspects, ...recent])].slice(0, BATCH);
}
