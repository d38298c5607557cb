// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps refused machines in quarantine if a readmission or a timeout may still admit them, and
 * decides again.
 *
 * They stay connected, because a disconnected machine needs minutes to notice and retry, and an
 * operator who has just readmitted it would have to wait.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { IdentifiedRequest } from "./identity.ts";

export interface AdmissionQueueOptions {
  /**
   * Summarizes the inputs of a machine's admission. The decision is repeated when this value
   * changes.
   */
  readonly situation: (machineId: string) => string;
  /** Decides again; never throws. */
  readonly take: (request: IdentifiedRequest) => Promise<void>;
  readonly dismiss: (publicKey: string) => Promise<void>;
  readonly clock: Clock;
}

/** The machines that wait for admission. */
export interface AdmissionQueue {
  add(request: IdentifiedRequest): void;
  leave(publicKey: string): void;
  /** Re-evaluates and expires the waiting machines until the signal aborts. */
  run(signal: AbortSignal): Promise<void>;
}

interface Waiting {
  readonly request: IdentifiedRequest;
  readonly sinceMs: number;
  readonly decidedIn: string;
}

/** The polling interval, in ms. */
const POLL_INTERVAL_MS = 1_000;

/**
 * After this time, in ms, a machine is disconnected and must request again, because it may be gone.
 */
const WAIT_TIMEOUT_MS = 1_800_000;

/** Creates an empty admission queue. */
export function createAdmissionQueue(options: AdmissionQueueOptions): AdmissionQueue {
  const { situation, take, dismiss, clock } = options;
  const waiting = new Map<string, Waiting>();
  return {
    add: (request) => {
      const sinceMs = waiting.get(request.publicKey)?.sinceMs ?? clock.nowMs();
      const decidedIn = situation(request.machineId);
      waiting.set(request.publicKey, { request, sinceMs, decidedIn });
    },
    leave: (publicKey) => void waiting.delete(publicKey),
    run: async (signal) => {
      while (!signal.aborted) {
        for (const [publicKey, { request, sinceMs, decidedIn }] of [...waiting]) {
          if (situation(request.machineId) !== decidedIn) await take(request);
          else if (clock.nowMs() - sinceMs >= WAIT_TIMEOUT_MS) {
            waiting.delete(publicKey);
            await dismiss(publicKey);
          }
        }
        await clock.sleep(POLL_INTERVAL_MS, signal);
      }
    },
  };
}
