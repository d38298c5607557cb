// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Selects the workers that get a change at once, if it needs no reboot: one first, and then waves
 * that double, or grow tenfold if the change has no impact. A wave starts when the one before it has
 * ended, so a failure stops the rollout at its wave. Control planes have waves only for a change
 * without impact.
 *
 * Only machines that were healthy, and run the same change, count as passed. Another change starts
 * with one machine again, and the slots of a wave are valid for one version of the configuration.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { type MachineSlot, SlotWaveSchema } from "../../../proto/gen/batuta/rollout_pb.ts";
import type { Impact } from "../../../talos/config/effects/effect.ts";

/** A pending change that is not expected to reboot or drain its machine. */
export interface WaveChange {
  /** Equal for the machines that get the same change. */
  readonly key: string;
  /** The key of the change that this one reverts. */
  readonly reverts?: string;
  /** It restarts nothing, and needs no probe. */
  readonly isInert: boolean;
  /** The default is `any`. */
  readonly impact?: Impact;
}

/** The state of one machine of a set, as far as waves depend on it. */
export interface WaveMember {
  readonly id: string;
  readonly isConnected: boolean;
  /** It is being removed from the cluster. */
  readonly isLeaving: boolean;
  /** In a set with a canary or waves: the version of its desired configuration. */
  readonly configVersion?: string;
  /** In a set with a canary or waves: it runs that version, and is not locked. */
  readonly isUpToDate?: boolean;
  /** In a set with waves: the change that it waits for, if that may be part of a wave. Expensive. */
  readonly findChange?: () => WaveChange | undefined;
  /** The fields that its slot gets, once a wave or a canary has admitted it. */
  readonly marks?: Partial<Pick<MachineSlot, "isCanary" | "configVersion" | "wave">>;
}

interface WaveFacts {
  readonly members: readonly WaveMember[];
  readonly current: {
    readonly slots: readonly MachineSlot[];
    readonly changed?: readonly MachineSlot[];
    readonly lastNumber: bigint;
  };
  readonly regressions?: readonly { readonly machine: string }[];
  /** The disruption budget that the user has set. */
  readonly maxUnavailable?: number | undefined;
  readonly nowMs: number;
}

/** The share of a set's workers that get a change at once, unless it is inert. */
const WAVE_SHARE = 0.1;

/** How many times larger than the one before it a wave is. */
const WAVE_GROWTH: Readonly<Record<Impact, number>> = {
  none: 10,
  talosApi: 10,
  kubelet: 2,
  any: 2,
};

/** A worker that holds its slot for longer may be failing, in ms. It is twice its stabilization period. */
const LATE_MS = 20_000;

/** The most workers that get a change at once. The user's budget holds, because the change may fail. */
export function waveLimit(workers: number, isInert: boolean, maxUnavailable = Infinity): number {
  return isInert
    ? Infinity
    : Math.max(1, Math.min(Math.floor(workers * WAVE_SHARE), maxUnavailable));
}

function waveSize(passed: number, limit: number, impact: Impact = "any"): number {
  return Math.min((WAVE_GROWTH[impact] - 1) * passed + 1, limit);
}

/** How many waves the pending workers of a set need. */
export function countWaves(pending: number, limit: number, impact?: Impact, passed = 0): number {
  let waves = 0;
  for (let done = passed; done < passed + pending; waves++) done += waveSize(done, limit, impact);
  return waves;
}

/** Whether a change takes back the one that a machine got in a wave. */
export function revertsWave(
  change: WaveChange | undefined,
  slot: MachineSlot | undefined,
): boolean {
  return slot?.wave !== undefined && change?.reverts === slot.wave.change;
}

/**
 * The machines that join the present wave, or start the next one.
 *
 * @param queue The machines that may get a slot, in order. The first one selects the change.
 * @param busy The machines that count against the limit.
 */
export function selectWave<M extends WaveMember>(
  queue: readonly M[],
  busy: readonly string[],
  facts: WaveFacts,
): M[] {
  const { slots, changed = [], lastNumber } = facts.current;
  const change = queue[0]?.findChange?.();
  if (change === undefined) return [];
  const own = slots.filter(({ wave }) => wave?.change === change.key);
  const isBusy = new Set(busy);
  // The change may be the reason why the rollout has to go on without a machine.
  const hasLost = own.some(({ machine }) => !isBusy.has(machine));
  const limit = waveLimit(countWorkers(facts), change.isInert, facts.maxUnavailable);
  const present = own.find(({ machine }) => isBusy.has(machine))?.wave;
  const { afterNumber = lastNumber } = present ?? {};
  const earlier = changed.filter(({ number }) => number <= afterNumber);
  const finished = changed.filter(({ number }) => number > afterNumber);
  const size = hasLost ? 1 : waveSize(countPassed(earlier, change, facts), limit, change.impact);
  // The first machines of a large wave may finish before it is full. They never enlarge it.
  const isOpen = finished.length === 0 ||
    isFinishingOnTime(facts) && countPassed(finished, change, facts) === finished.length;
  const isJoinable = present?.size === size && own.length === busy.length && !hasLost &&
    !facts.regressions?.length && isOpen;
  if (busy.length > 0 && !isJoinable) return [];
  return queue.values().filter((member) => member.findChange?.()?.key === change.key)
    .take(Math.max(0, size - busy.length - finished.length)).map((member) => {
      const { configVersion = "" } = member;
      const wave = create(SlotWaveSchema, { change: change.key, configVersion, size, afterNumber });
      return { ...member, marks: { wave, ...size > 1 && { configVersion } } };
    }).toArray();
}

/** Whether a machine of the present wave has finished, and none of the others is late. */
export function isFinishingOnTime({ current: { slots, changed = [] }, nowMs }: WaveFacts): boolean {
  const wave = slots[0]?.wave;
  return wave !== undefined && changed.some(({ number }) => number > wave.afterNumber) &&
    slots.every(({ since }) => Math.abs(nowMs - instantMs(since)) < LATE_MS);
}

function countWorkers({ members }: WaveFacts): number {
  return members.filter(({ isLeaving }) => !isLeaving).length;
}

function countPassed(
  changed: readonly MachineSlot[],
  { key }: WaveChange,
  { members, regressions }: WaveFacts,
): number {
  const byId = new Map(members.map((member) => [member.id, member]));
  const regressed = new Set(regressions?.map(({ machine }) => machine));
  return changed.filter(({ machine, wave, wasWell }) => {
    const { isUpToDate, isConnected, isLeaving, configVersion } = byId.get(machine) ?? {};
    return wave?.change === key && wave.configVersion === configVersion && wasWell &&
      isUpToDate && isConnected && !isLeaving && !regressed.has(machine);
  }).length;
}
