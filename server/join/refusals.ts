// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes refused join requests as resources, so that users can see why a machine does not join.
 *
 * Requests with a join token of this server are listed by UUID. Unauthenticated requests could
 * flood that list, so they are kept separately, and only for a few source addresses.
 *
 * @module
 */

import { type Clock, earliestMs } from "../../lib/base/clock.ts";
import type { Reason } from "../../lib/base/reason.ts";
import { instantMs } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { JoinRefusal, StrangerRefusal } from "../../resources/link/admission.ts";
import { listResources, peekResource, putResource, removeResource } from "../../lib/cosi/typed.ts";

/** Records refusals. */
export interface JoinRefusals {
  record(machineId: string, reason: Reason, remoteAddress: string): Promise<void>;
  /** Records the refusal of a caller without any token that this server issued. */
  recordUnauthenticated(reason: Reason, remoteAddress: string): Promise<void>;
  /** Removes such a refusal, if it has this reason. */
  clearUnauthenticated(reason: Reason, remoteAddress: string): Promise<void>;
  /** Removes the refusal of an admitted machine. */
  clear(machineId: string): Promise<void>;
  /** Removes the refusals of machines that have stopped retrying. */
  expire(): Promise<void>;
}

/** The maximum number of published refusals. */
const SHOWN = 1_000;
const MAX_UNAUTHENTICATED = 20;

/** A refusal expires after this time without a request, in ms. Machines retry every minute. */
const GIVEN_UP_MS = 3_600_000;

/** A repeated refusal is written at most this often, in ms. */
const WRITE_EVERY_MS = 10_000;

/** Creates the recorder of refusals. */
export function createJoinRefusals(state: StateCore, clock: Clock): JoinRefusals {
  let isWritingUnauthenticated = false;
  return {
    // Allow one write at a time and throttle each entry, so that a flood causes few writes.
    recordUnauthenticated: async ({ code, severity, message: reason }, remoteAddress) => {
      if (isWritingUnauthenticated) return;
      const shown = listResources(state, StrangerRefusal).toSorted((a, b) =>
        instantMs(a.spec.lastSeen) - instantMs(b.spec.lastSeen)
      );
      const own = shown.find(({ metadata }) => metadata.id === remoteAddress);
      const place = own ?? (shown.length < MAX_UNAUTHENTICATED ? undefined : shown[0]);
      if (place !== undefined && clock.nowMs() - instantMs(place.spec.lastSeen) < WRITE_EVERY_MS) {
        return;
      }
      isWritingUnauthenticated = true;
      try {
        if (place && place !== own) await removeResource(state, StrangerRefusal, place.metadata.id);
        const lastSeen = { seconds: BigInt(Math.floor(clock.nowMs() / 1000)) };
        await putResource(state, StrangerRefusal, {
          id: remoteAddress,
          spec: { code, severity, reason, remoteAddress, lastSeen },
        });
      } finally {
        isWritingUnauthenticated = false;
      }
    },
    clearUnauthenticated: async ({ code }, remoteAddress) => {
      if (peekResource(state, StrangerRefusal, remoteAddress)?.spec.code !== code) return;
      await removeResource(state, StrangerRefusal, remoteAddress);
    },
    record: async (machineId, { code, severity, message: reason }, remoteAddress) => {
      const known = peekResource(state, JoinRefusal, machineId);
      if (known === undefined) await makeRoom(state);
      const nowMs = clock.nowMs();
      const lastMs = known === undefined ? 0 : instantMs(known.spec.lastSeen);
      const isSame = known?.spec.reason === reason && known.spec.remoteAddress === remoteAddress;
      if (isSame && nowMs - lastMs < WRITE_EVERY_MS) return;
      const lastSeen = { seconds: BigInt(Math.floor(nowMs / 1000)), nanos: 0 };
      await putResource(state, JoinRefusal, {
        id: machineId,
        spec: { code, severity, reason, remoteAddress, lastSeen },
      });
    },
    clear: async (machineId) => {
      if (peekResource(state, JoinRefusal, machineId) === undefined) return;
      await removeResource(state, JoinRefusal, machineId);
    },
    expire: async () => {
      const nowMs = earliestMs(clock);
      for (const type of [JoinRefusal, StrangerRefusal]) {
        for (const refusal of listResources(state, type)) {
          if (nowMs - instantMs(refusal.spec.lastSeen) < GIVEN_UP_MS) continue;
          await removeResource(state, type, refusal.metadata.id);
        }
      }
    },
  };
}

/** Removes the least recently seen refusal if the limit is reached. */
async function makeRoom(state: StateCore): Promise<void> {
  const shown = listResources(state, JoinRefusal);
  if (shown.length < SHOWN) return;
  const oldest = shown.reduce((a, b) =>
    instantMs(b.spec.lastSeen) < instantMs(a.spec.lastSeen) ? b : a
  );
  await removeResource(state, JoinRefusal, oldest.metadata.id);
}
