// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps a standby's copy of the state current, so that it need not read etcd when it takes over.
 *
 * Invariant: the copy is used only if it includes the revision at which this server became the
 * leader. No other server can write after that revision. In any doubt, the state is read again.
 *
 * @module
 */

import { type Clock, systemClock } from "../../../base/clock.ts";
import { CodedError, codeOf } from "../../../base/errors.ts";
import { backoffMs } from "../../../base/retry.ts";
import { Replica, type ReplicaSource } from "./replica.ts";

export interface FollowerEvents {
  /** Called when a standby has read the whole state. */
  readonly onFollowing?: (() => void) | undefined;
  /** Called when a standby cannot read the state, or has discarded its copy. It tries again. */
  readonly onFollowError?: ((error: unknown) => void) | undefined;
}

interface FollowerOptions extends FollowerEvents {
  readonly clock?: Clock | undefined;
  readonly signal?: AbortSignal | undefined;
}

/** A watch is replaced after this time, because that of a hung member is silent. */
const WATCH_MS = 15_000;

const UNREACHABLE_PAUSE_MS = 200;
const RELOAD_BACKOFF = { initialMs: 1_000, maximumMs: 60_000 };

/** Follows from `start` until `stop`. */
export class Follower {
  readonly #source: ReplicaSource;
  readonly #options: FollowerOptions;
  readonly #clock: Clock;
  readonly #stop = new AbortController();
  #vacancy = new AbortController();
  #running: Promise<void> | undefined;
  #replica: Replica | undefined;

  constructor(source: ReplicaSource, options: FollowerOptions) {
    this.#source = source;
    this.#options = options;
    this.#clock = options.clock ?? systemClock;
  }

  /** May be called repeatedly. */
  start(): void {
    if (!this.#options.signal?.aborted) this.#running ??= this.#run(this.#stop.signal);
  }

  /** A read of the whole state continues, because the new leader needs it too. */
  stop(): void {
    this.#stop.abort();
  }

  /** Waits for this time, or until the watch shows that there is no leader. */
  async whileLeaderStays(ms: number): Promise<void> {
    const { signal = this.#stop.signal } = this.#options;
    await this.#clock.sleep(ms, AbortSignal.any([signal, this.#vacancy.signal]));
    this.#vacancy = new AbortController();
  }

  /** After `stop`, returns the state as of at least the revision that created our leader key. */
  async takeAt(revision: bigint): Promise<Replica> {
    await this.#running;
    const replica = this.#replica;
    this.#replica = undefined;
    try {
      if (replica !== undefined) return await catchUp(replica, revision);
    } catch (error) {
      this.#options.onFollowError?.(error);
    }
    return await Replica.load(this.#source);
  }

  async #run(signal: AbortSignal): Promise<void> {
    for (let failures = 0; !signal.aborted;) {
      try {
        await this.#followOnce(signal);
        failures = 0;
      } catch (error) {
        const isUnreachable = codeOf(error) === "unavailable";
        if (!isUnreachable) this.#replica = undefined;
        if (signal.aborted) return;
        if (this.#replica !== undefined) await this.#clock.sleep(UNREACHABLE_PAUSE_MS, signal);
        else {
          this.#options.onFollowError?.(error);
          await this.#clock.sleep(backoffMs(++failures, RELOAD_BACKOFF), signal);
        }
      }
    }
  }

  async #followOnce(signal: AbortSignal): Promise<void> {
    if (this.#replica !== undefined) await this.#replica.verify();
    else {
      this.#replica = await Replica.load(this.#source);
      this.#options.onFollowing?.();
    }
    const replica = this.#replica;
    await replica.follow(() => {
      if (replica.own(this.#source.layout.leader) === undefined) this.#vacancy.abort();
      return false;
    }, AbortSignal.any([signal, AbortSignal.timeout(WATCH_MS)]));
  }
}

async function catchUp(replica: Replica, revision: bigint): Promise<Replica> {
  await replica.verify();
  const isCurrent = (): boolean => replica.revision >= revision;
  if (!isCurrent()) await replica.follow(isCurrent, AbortSignal.timeout(WATCH_MS));
  if (isCurrent()) return replica;
  throw new CodedError(
    "deadlineExceeded",
    `etcd has sent the changes only up to revision ${replica.revision} of ${revision}`,
  );
}
