// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Has a thread's garbage collected when the thread has time for it.
 *
 * The limits of `environment.ts` are made for a rush: nothing old is collected below 256 MiB, nor
 * before the heap has grown by half. A calm thread would keep what a rush has left, and creep up to
 * those limits for hours.
 *
 * @module
 */

import process from "node:process";
import { setTimeout as sleep } from "node:timers/promises";
import { GCProfiler, getHeapSpaceStatistics } from "node:v8";

const LOOK_EVERY_MS = 10_000;

/** A thread is calm below this part of a core. */
const CALM_SHARE = 0.2;

/** A heap is collected when it has grown by this part and by these bytes. */
const GROWTH = { share: 0.05, bytes: 6 << 20 };

/** What a rush leaves in histories and waits is garbage only after this time. */
const AFTER_RUSH_MS = 11 * 60_000;

/** Between two collections. V8 packs a heap that is in steady use only after 100 s without one. */
const APART_MS = { atRest: 4 * 60_000, withRush: 60_000 };

/** In larger steps V8 would be so far over its limit that it stops the thread for all of the work. */
const BALLAST = { bytes: 32 << 20, everyMs: 200, most: 256 };

/** What a thread has and has done so far. */
export interface ThreadUse {
  readonly nowMs: number;
  readonly cpuMs: number;
  /** Of the old generation, garbage included. */
  readonly bytes: number;
}

/** Tells from one look after the other when a collection is due. */
export function createSchedule(first: ThreadUse): (use: ThreadUse) => boolean {
  let last = first;
  let leastBytes = first.bytes;
  let busyMs = -Infinity;
  let collectedMs = -Infinity;
  return (use) => {
    const isCalm = use.cpuMs - last.cpuMs < CALM_SHARE * (use.nowMs - last.nowMs);
    last = use;
    leastBytes = Math.min(leastBytes, use.bytes);
    if (!isCalm) busyMs = use.nowMs;
    const apartMs = busyMs > collectedMs ? APART_MS.withRush : APART_MS.atRest;
    if (!isCalm || use.nowMs - collectedMs < apartMs) return false;
    const hasGrown = use.bytes - leastBytes > Math.max(GROWTH.bytes, GROWTH.share * leastBytes);
    const agedMs = busyMs + AFTER_RUSH_MS;
    const hasAged = collectedMs < agedMs && agedMs <= use.nowMs;
    if (!hasGrown && !hasAged) return false;
    leastBytes = Infinity;
    collectedMs = use.nowMs;
    return true;
  };
}

async function isCollectedWithin(ms: number): Promise<boolean> {
  // A weak reference would not tell: collections of the young generation clear it too.
  const profiler = new GCProfiler();
  profiler.start();
  await sleep(ms, undefined, { ref: false });
  return profiler.stop().statistics.some(({ gcType }) => gcType === "MarkSweepCompact");
}

/**
 * Resolves after a full collection in small steps, or when it cannot bring one about.
 *
 * V8's `gc()` would stop the thread for a second. It begins the other kind by itself when buffers
 * pile up, and buffers that are never touched take addresses but no memory.
 */
export async function collectInSteps(): Promise<void> {
  const ballast: ArrayBuffer[] = [];
  try {
    while (ballast.length < BALLAST.most) {
      // One that can be resized is mapped apart; the allocator would clear what it uses again.
      ballast.push(new ArrayBuffer(BALLAST.bytes, { maxByteLength: BALLAST.bytes }));
      if (await isCollectedWithin(BALLAST.everyMs)) return;
    }
  } catch (error) {
    // The system limits addresses; V8's own limits still hold.
    if (!(error instanceof RangeError)) throw error;
  } finally {
    for (const buffer of ballast) buffer.transferToFixedLength(0);
  }
}

function readUse(): ThreadUse {
  const { user, system } = process.threadCpuUsage();
  const bytes = getHeapSpaceStatistics()
    .filter(({ space_name }) => !space_name.startsWith("new_"))
    .reduce((sum, { space_used_size }) => sum + space_used_size, 0);
  return { nowMs: performance.now(), cpuMs: (user + system) / 1000, bytes };
}

/** Does so for as long as the calling thread lives, and does not keep it alive. */
export async function keepCollecting(): Promise<never> {
  const isDue = createSchedule(readUse());
  while (true) {
    await sleep(LOOK_EVERY_MS, undefined, { ref: false });
    if (isDue(readUse())) await collectInSteps();
  }
}
