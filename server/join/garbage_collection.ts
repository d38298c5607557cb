// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Garbage collection of expired join refusals and readmissions, unused Links, and the last status
 * of removed machines.
 *
 * Any holder of a join token can create Links, so they must not stay forever. Labels and patches
 * that users wrote for a machine are kept, in case it joins again.
 *
 * @module
 */

import { type Clock, earliestMs, latestMs } from "../../lib/base/clock.ts";
import { codeOf } from "../../lib/base/errors.ts";
import type { Logger } from "../../lib/base/log.ts";
import { periodic, type Reconciler } from "../../lib/cosi/engine/reconciler.ts";
import { refOf, type Resource } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { longLoops } from "../../lib/cosi/state/slices.ts";
import {
  decoded,
  listResources,
  peekResource,
  removeResource,
  replaceResource,
} from "../../lib/cosi/typed.ts";
import {
  ANNOTATION_FORGOTTEN_AT,
  LABEL_MACHINE_REQUEST,
  LABEL_STATIC_MACHINE,
} from "../../resources/labels.ts";
import { JoinTokenUsage } from "../../resources/link/join_token.ts";
import { Link } from "../../resources/link/link.ts";
import { MachineReadmission } from "../../resources/link/admission.ts";
import { readmissionEndMs } from "../../resources/link/machine_readmission_rules.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { MachineRequest } from "../../resources/provider/machine_request.ts";
import type { LinkMonitor } from "./link_monitor.ts";
import { isMember, readRegisteredMachine } from "./registered_machine.ts";
import type { JoinRefusals } from "./refusals.ts";
import { decideNotice, NOTICE_MS } from "./link_notice.ts";

/** The facts that decide whether a Link is kept. */
export interface LinkUse {
  readonly connected: boolean;
  /** The time since the last handshake or write to the Link, whichever is later, in ms. */
  readonly idleMs: number;
  /** The machine belongs to a cluster. */
  readonly isMember: boolean;
  /** The server has read the machine's hardware. */
  readonly isSeen: boolean;
  readonly isInstalled: boolean;
  /** An infrastructure provider created the machine for a request that no longer exists. */
  readonly isReturned: boolean;
}

const HOUR_MS = 3_600_000;

/**
 * A disconnected free machine that was never installed is forgotten after this time.
 *
 * @limit Machines
 */
const UNINSTALLED_MS = 30 * 24 * HOUR_MS;

/** More Links than this without hardware data indicate abuse. */
const MANY_UNSEEN = 1_000;

/** How long a Link without hardware data is kept above that limit, in ms; enough for a boot. */
const MANY_UNSEEN_MS = 300_000;

/**
 * Whether the Link can be deleted without loss.
 *
 * @param unseen The number of Links without hardware data.
 */
export function isUnusedLink(use: LinkUse, unseen = 0): boolean {
  if (use.connected || use.isMember) return false;
  if (!use.isSeen && unseen > MANY_UNSEEN) return use.idleMs >= MANY_UNSEEN_MS;
  if (!use.isSeen || use.isReturned) return use.idleMs >= HOUR_MS;
  return !use.isInstalled && use.idleMs >= UNINSTALLED_MS;
}

export interface GarbageCollectionOptions {
  readonly state: StateCore;
  readonly monitor: Pick<LinkMonitor, "silentMs">;
  readonly refusals: Pick<JoinRefusals, "expire">;
  readonly clock: Clock;
  readonly log: Logger;
  /**
   * How long an installed machine may be disconnected before its deletion is scheduled, in ms; 0
   * for never.
   */
  readonly forgetAfterMs: number;
}

/** The interval between garbage collection runs, in ms. */
const ROUND_MS = 60_000;

/** Runs garbage collection periodically. */
export function garbageCollector(options: GarbageCollectionOptions): Reconciler {
  // The monitor measures silence by the system clock. Cap it by the number of runs, which a clock
  // jump cannot increase.
  let rounds = new Map<string, number>();
  return periodic("join.GarbageCollector", ROUND_MS, async () => {
    const next = new Map<string, number>();
    const silentMs = (id: string): number => {
      const count = rounds.get(id) ?? 0;
      next.set(id, count + 1);
      return Math.min(options.monitor.silentMs(id) ?? 0, count * ROUND_MS);
    };
    await collectGarbage({ ...options, monitor: { silentMs } });
    // A failed run is retried sooner, and does not count.
    rounds = next;
  });
}

/** Runs garbage collection once. */
export async function collectGarbage(options: GarbageCollectionOptions): Promise<void> {
  const { state, refusals, clock, log } = options;
  const nowMs = clock.nowMs();
  await refusals.expire();
  for (const readmission of listResources(state, MachineReadmission)) {
    if (earliestMs(clock) < readmissionEndMs(readmission)) continue;
    await removeResource(state, MachineReadmission, readmission.metadata.id);
  }
  let steps = 0;
  const idle: { readonly id: string; readonly use: LinkUse }[] = [];
  for (const raw of state.snapshot(Link)) {
    const pause = longLoops.step(steps++);
    if (pause !== undefined) await pause;
    const link = decoded(Link, raw);
    if (link.metadata.phase === "tearingDown") continue;
    if (link.spec.connected) {
      if (ANNOTATION_FORGOTTEN_AT in link.metadata.annotations) await writeNotice(state, link);
      continue;
    }
    // A static provider powers its machines off until they are needed.
    if (LABEL_STATIC_MACHINE in link.metadata.labels) continue;
    idle.push({ id: link.metadata.id, use: useOf(link, nowMs, options) });
  }
  const unseen = idle.filter(({ use }) => !use.isSeen).length;
  for (const { id } of idle.filter(({ use }) => isUnusedLink(use, unseen))) {
    // The machine may have reconnected or been added to a cluster since the first check.
    if (peekResource(state, Link, id)?.spec.connected === true || isMember(state, id)) continue;
    log.info("deleting the Link (registration) of an unused machine", { machine: id });
    await tearDown(state, id);
  }
  for (const { id } of idle.filter(({ use }) => use.isInstalled)) {
    await longLoops.step(steps++);
    await followNotice(id, options);
  }
  for (const { metadata: { id } } of state.snapshot(JoinTokenUsage)) {
    if (state.peek(refOf(Link, id)) !== undefined) continue;
    // A usage is written just before its Link.
    const written = state.peek(refOf(JoinTokenUsage, id))?.metadata.updated;
    if (nowMs - Number(written?.seconds ?? 0n) * 1000 < ROUND_MS) continue;
    await removeResource(state, JoinTokenUsage, id);
  }
  // An old status would be attributed to the next machine with this UUID.
  for (const { metadata: { id } } of state.snapshot(MachineStatusSnapshot)) {
    if (peekResource(state, Link, id) !== undefined) continue;
    await removeResource(state, MachineStatusSnapshot, id);
  }
}

async function followNotice(
  id: string,
  { state, clock, monitor, log, forgetAfterMs }: GarbageCollectionOptions,
): Promise<void> {
  const [link, nowMs] = [peekResource(state, Link, id), earliestMs(clock)];
  if (link?.metadata.phase !== "running" || link.spec.connected) return;
  const due = isMember(state, id) ? "keep" : decideNotice(state, link, { nowMs, forgetAfterMs });
  if (due === "keep") return await writeNotice(state, link);
  // Also require an hour of observed silence, because the server itself may have been down.
  if (due === "wait" || (monitor.silentMs(id) ?? 0) < HOUR_MS) return;
  if (due === "announce") {
    log.warn(
      "machine will be unregistered in 30 days unless it connects: it is in no cluster and has long been offline",
      { machine: id },
    );
    return await writeNotice(state, link, new Date(latestMs(clock) + NOTICE_MS).toISOString());
  }
  log.info("deleting the Link (registration) of an unused machine", { machine: id });
  await tearDown(state, id);
}

/**
 * Schedules the deletion, or cancels it without `at`. After a write conflict, the next round
 * retries.
 */
async function writeNotice(
  state: StateCore,
  link: Resource<typeof Link>,
  at?: string,
): Promise<void> {
  const { [ANNOTATION_FORGOTTEN_AT]: before, ...others } = link.metadata.annotations;
  if (before === at) return;
  const annotations = at === undefined ? others : { ...others, [ANNOTATION_FORGOTTEN_AT]: at };
  try {
    await replaceResource(state, Link, link, { spec: link.spec, annotations });
  } catch (error) {
    if (!["conflict", "phaseConflict", "notFound"].includes(codeOf(error) ?? "")) throw error;
  }
}

function useOf(
  link: Resource<typeof Link>,
  nowMs: number,
  { state, monitor }: GarbageCollectionOptions,
): LinkUse {
  const { id, labels, updated, created } = link.metadata;
  const writtenMs = Number((updated ?? created)?.seconds ?? 0n) * 1000;
  const request = labels[LABEL_MACHINE_REQUEST];
  const { isSeen, isInstalled } = readRegisteredMachine(state, link, nowMs);
  return {
    connected: link.spec.connected,
    // Silence counts from the server's start at the earliest, so that machines have time to
    // reconnect.
    idleMs: Math.min(nowMs - writtenMs, monitor.silentMs(id) ?? 0),
    isMember: isMember(state, id),
    isSeen,
    isInstalled,
    isReturned: request !== undefined && peekResource(state, MachineRequest, request) === undefined,
  };
}

async function tearDown(state: StateCore, id: string): Promise<void> {
  try {
    await state.teardown(refOf(Link, id), { owner: "" });
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}
