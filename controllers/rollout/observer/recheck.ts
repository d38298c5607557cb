// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the scheduler which changed machines are unhealthy. @module */

import { momentOf } from "../../../lib/base/listening.ts";
import { HEALTH_SOURCES, type HealthPorts, inspect, observe, WATCHED_MS } from "../gate/gate.ts";
import { type Finding, regressions } from "../../safety/evidence/checks.ts";
import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";
import { toleratedOf } from "../../safety/guards/slot_state.ts";
import { group, lookup, quiet, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { type MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { RECENT, sampleOf } from "./changes.ts";
import { failedChecksOf, isFailureSettled } from "./verdict.ts";
import { keyOfFault } from "../../safety/evidence/lasting_faults.ts";
import { MachineObservation } from "../../../resources/config/machine_observation.ts";

/** The most unready machines that are checked at once. */
const MAX_SUSPECTS = 32;

/** A slot holder is checked after this time, to say why the others wait, in ms. */
const EXPLAIN_AFTER_MS = 10_000;

/** The input that lets a `gather` call {@linkcode findRegressions}. */
export const RECHECK_SOURCES = unread(quiet(group({
  health: HEALTH_SOURCES,
  statuses: lookup(ClusterMachineStatus, MachineObservation),
})));

/** The dependencies of a recheck. */
export interface Rechecking {
  readonly ports: HealthPorts;
  readonly reader: ReaderOf<{ sources: typeof RECHECK_SOURCES }>;
  readonly signal: AbortSignal;
}

/** The machines of one set that can stop a rollout. */
export interface Recheck {
  /** The returned slots, oldest first. */
  readonly changed: readonly MachineSlot[];
  /** The slots of the machines that are being changed. */
  readonly holders: readonly MachineSlot[];
  /** A slot is assigned if all are healthy, so the evidence must be fresh. */
  readonly isDecisive: boolean;
  readonly nowMs: number;
}

/** A machine that fails a check that it passed before its slot. */
export interface FailedSlot {
  readonly slot: MachineSlot;
  readonly findings: readonly Finding[];
  /** The failure may be a normal restart, of this machine's components or of an API server. */
  readonly isRecent: boolean;
}

/** The unhealthy ones among these machines. */
export async function findRegressions(
  recheck: Recheck,
  checking: Rechecking,
): Promise<FailedSlot[]> {
  const { changed, holders, nowMs } = recheck;
  const sample = new Set([...sampleOf(changed), ...await listSuspects(changed, checking)]);
  const late = holders.filter(({ since }) => nowMs - instantMs(since) >= EXPLAIN_AFTER_MS);
  const results = await Promise.all([
    ...changed.map((slot) =>
      checkChanged(slot, { ...recheck, isSampled: sample.has(slot) }, checking)
    ),
    ...late.slice(0, RECENT).map((slot) => checkHolder(slot, checking)),
  ]);
  return results.filter(({ findings }) => findings.length > 0);
}

/** The machines whose status has become worse. Their observers may not have stored that yet. */
async function listSuspects(
  changed: readonly MachineSlot[],
  { reader }: Rechecking,
): Promise<MachineSlot[]> {
  const suspects: MachineSlot[] = [];
  for (const slot of changed) {
    const spec = (await reader.find(ClusterMachineStatus, slot.machine))?.spec;
    if (slot.wasWell ? spec?.ready !== true : spec?.silentSince !== undefined) suspects.push(slot);
  }
  return suspects.slice(0, MAX_SUSPECTS);
}

/** A stored failure is enough to stop a rollout, but stored health is not enough to assign a slot. */
async function checkChanged(
  slot: MachineSlot,
  { isDecisive, isSampled }: Recheck & { readonly isSampled: boolean },
  checking: Rechecking,
): Promise<FailedSlot> {
  const stored = (await checking.reader.find(MachineObservation, slot.machine))?.spec;
  const findings = listNew(failedChecksOf(stored), slot);
  if (findings.length > 0) {
    return { slot, findings, isRecent: !isFailureSettled(stored, momentOf(checking.ports.clock)) };
  }
  const needsEvidence = isDecisive || stored === undefined;
  if (!isSampled || !needsEvidence) return { slot, findings, isRecent: true };
  const options = { baseline: slot.baseline, maxAgeMs: isDecisive ? 0 : WATCHED_MS };
  const { observation } = await observe(slot.machine, checking, options);
  return { slot, findings: listNew(observation.findings, slot), isRecent: true };
}

/** Before the operation's last call, the observer has no evidence. */
async function checkHolder(slot: MachineSlot, checking: Rechecking): Promise<FailedSlot> {
  const stored = (await checking.reader.find(MachineObservation, slot.machine))?.spec;
  const isObserved = stored?.slotNumber === slot.number && stored.phase !== Phase.APPLYING;
  const findings = isObserved
    ? failedChecksOf(stored)
    : await inspect(slot.machine, checking, WATCHED_MS);
  return { slot, findings: listNew(findings, slot), isRecent: true };
}

/** The observation may be about an earlier change, whose faults this slot tolerates. */
function listNew(findings: readonly Finding[], slot: MachineSlot): Finding[] {
  return regressions(findings, toleratedOf(slot)).filter((each) =>
    !slot.baseline?.faults.includes(keyOfFault(each))
  );
}
