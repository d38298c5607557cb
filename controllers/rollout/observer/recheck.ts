// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells the scheduler which changed machines are unhealthy. @module */

import { HEALTH_SOURCES, type HealthGate, WATCHED_MS } from "../gate/gate.ts";
import { type Finding, regressions } from "../../safety/evidence/checks.ts";
import { toleratedOf } from "../../safety/guards/slot_state.ts";
import { group, lookup, quiet, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { type MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";

/** How many of the last changed machines are checked even though their status is ready. */
export const RECENT = 5;

/** The most unready machines that are checked at once. */
const MAX_SUSPECTS = 32;

/** A slot holder is checked after this time, to say why the others wait, in ms. */
const EXPLAIN_AFTER_MS = 10_000;

/** The input that lets a `gather` call {@linkcode findRegressions}. */
export const RECHECK_SOURCES = unread(quiet(group({
  health: HEALTH_SOURCES,
  statuses: lookup(ClusterMachineStatus),
})));

/** The dependencies of a recheck. */
export interface Rechecking {
  readonly gate: HealthGate;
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
  { changed, holders, isDecisive, nowMs }: Recheck,
  { gate, reader, signal }: Rechecking,
): Promise<FailedSlot[]> {
  const suspects: MachineSlot[] = [];
  for (const slot of changed) {
    const spec = (await reader.find(ClusterMachineStatus, slot.machine))?.spec;
    if (slot.wasWell ? spec?.ready !== true : spec?.silentSince !== undefined) suspects.push(slot);
  }
  const selected = new Set([
    ...suspects.slice(0, MAX_SUSPECTS),
    ...changed.filter(({ baseline }) => baseline !== undefined),
    ...changed.slice(-RECENT),
  ]);
  const rechecks = [...selected].map(async (slot): Promise<FailedSlot> => {
    const change = { ...slot, change: String(slot.number), tolerated: toleratedOf(slot) };
    const found = await gate.recheck(
      slot.machine,
      change,
      reader,
      signal,
      isDecisive ? 0 : WATCHED_MS,
    );
    return { slot, findings: found.findings, isRecent: !found.isSettled };
  });
  const inspections = holders.filter(({ since }) => nowMs - instantMs(since) >= EXPLAIN_AFTER_MS)
    .slice(0, RECENT).map(async (slot): Promise<FailedSlot> => {
      const findings = await gate.inspect(slot.machine, reader, signal, WATCHED_MS);
      return { slot, findings: regressions(findings, toleratedOf(slot)), isRecent: true };
    });
  return (await Promise.all([...rechecks, ...inspections])).filter(({ findings }) =>
    findings.length > 0
  );
}
