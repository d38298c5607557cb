// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows users which machines knock and are not let in.
 *
 * Only holders of a join token are shown, and only so many: everybody else could fill the state.
 *
 * @module
 */

import type { Clock } from "../../base/clock.ts";
import type { Resource } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { JoinRefusal } from "../../resources/link/join_refusal.ts";
import { listResources, peekResource, putResource, removeResource } from "../../cosi/typed.ts";

/** Records refusals. */
export interface JoinRefusals {
  record(machineId: string, reason: string, remoteAddress: string): Promise<void>;
  /** The machine was let in. */
  clear(machineId: string): Promise<void>;
  /** Forgets machines that have given up. */
  expire(): Promise<void>;
}

/** Refusals that are shown at the most. */
const SHOWN = 1_000;

/** A machine that has not knocked for so long is not shown any more, in ms; it tries every minute. */
const GIVEN_UP_MS = 3_600_000;

/** A machine that knocks all the time is written down this often, in ms. */
const WRITE_EVERY_MS = 10_000;

/** Creates the record. */
export function createJoinRefusals(state: StateCore, clock: Clock): JoinRefusals {
  return {
    record: async (machineId, reason, remoteAddress) => {
      const known = peekResource(state, JoinRefusal, machineId);
      if (known === undefined) await makeRoom(state);
      const nowMs = clock.nowMs();
      const lastMs = known === undefined ? 0 : lastSeenMs(known);
      const isSame = known?.spec.reason === reason && known.spec.remoteAddress === remoteAddress;
      if (isSame && nowMs - lastMs < WRITE_EVERY_MS) return;
      const lastSeen = { seconds: BigInt(Math.floor(nowMs / 1000)), nanos: 0 };
      await putResource(state, JoinRefusal, {
        id: machineId,
        spec: { reason, remoteAddress, lastSeen },
      });
    },
    clear: async (machineId) => {
      if (peekResource(state, JoinRefusal, machineId) === undefined) return;
      await removeResource(state, JoinRefusal, machineId);
    },
    expire: async () => {
      const nowMs = clock.nowMs();
      for (const refusal of listResources(state, JoinRefusal)) {
        if (nowMs - lastSeenMs(refusal) < GIVEN_UP_MS) continue;
        await removeResource(state, JoinRefusal, refusal.metadata.id);
      }
    },
  };
}

function lastSeenMs({ spec }: Resource<typeof JoinRefusal>): number {
  return Number(spec.lastSeen?.seconds ?? 0n) * 1000;
}

/** The machine that has been silent for longest makes room for another one. */
async function makeRoom(state: StateCore): Promise<void> {
  const shown = listResources(state, JoinRefusal);
  if (shown.length < SHOWN) return;
  const oldest = shown.reduce((a, b) => lastSeenMs(b) < lastSeenMs(a) ? b : a);
  await removeResource(state, JoinRefusal, oldest.metadata.id);
}
