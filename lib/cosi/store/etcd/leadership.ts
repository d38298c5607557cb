// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Leader election through etcd: the active server holds a key that is attached to a lease.
 *
 * If the leader is paused or disconnected, its lease expires, the key is deleted and another server
 * creates it. The key's creation revision is a fencing token. Every commit checks it, so a former
 * leader cannot write.
 *
 * @module
 */

import { type Clock, systemClock } from "../../../base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../base/errors.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
} from "../../../../proto/gen/etcd/etcd_pb.ts";
import type { EtcdClient } from "./client.ts";

export interface CampaignOptions {
  readonly client: EtcdClient;
  /** The key that the active server holds. */
  readonly key: Uint8Array;
  /** The name under which other servers see this server. */
  readonly identity: string;
  /** How long the lease lasts without renewal; a standby takes over about that long after a crash. */
  readonly ttlSeconds: number;
  /** Whether no other server can exist, so that an existing leader key is stale. */
  readonly isAlone?: boolean | undefined;
  readonly clock?: Clock | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Waits between two checks of the key, for at most this time. */
  readonly pause: (ms: number) => Promise<void>;
  /** Throws if this server must not take part. Called at first, and again once it has won. */
  readonly check?: ((hasWon: boolean) => Promise<void>) | undefined;
  /** Called whenever another server is found to be the leader. */
  readonly onStandby?: ((active: string) => void) | undefined;
  /** Called whenever etcd is over its quota. Without it, the campaign then fails. */
  readonly onLeaseRefused?: ((error: unknown) => void) | undefined;
  /** Called once when this server loses the leadership. */
  readonly onLost: (error: CodedError) => void;
}

/** The leadership of the active server, which allows it to write. */
export interface Leadership {
  /** The fencing token: the revision at which the leader key was created. */
  readonly createRevision: bigint;
  /** Why the leadership was lost; `undefined` while it is held. */
  lost(): CodedError | undefined;
  /** Releases the leadership, so that a standby need not wait for the lease to expire. */
  resign(): Promise<void>;
}

/** How often a standby checks the leader key. */
const POLL_MS = 500;

/** The shortest time between two attempts to renew the lease. */
const RETRY_MS = 100;

/** At startup, the server gives up if it has reached no etcd member within this time. */
const UNREACHABLE_MS = 15_000;

/** Waits until this server is the active one. Throws `cancelled` when the signal aborts. */
export async function campaign(options: CampaignOptions): Promise<Leadership> {
  const { client, key, signal, onStandby, onLeaseRefused, clock = systemClock } = options;
  const startMs = clock.nowMs();
  let reached = false;
  while (!signal?.aborted) {
    try {
      const { kvs: [holder] } = await client.range({ key });
      if (!reached) await options.check?.(false);
      reached = true;
      if (holder !== undefined && options.isAlone) {
        await client.revokeLease(holder.lease);
        continue;
      }
      const won = holder === undefined ? await attempt(options) : undefined;
      // Another server may have passed its check at the same time.
      if (won !== undefined) await checkWinner(options, won);
      if (won !== undefined) return keepLeaseAlive(options, won);
      if (holder !== undefined) onStandby?.(new TextDecoder().decode(holder.value));
    } catch (error) {
      if (codeOf(error) === "resourceExhausted" && onLeaseRefused) onLeaseRefused(error);
      else if (codeOf(error) !== "unavailable") throw error;
      if (!reached && clock.nowMs() - startMs > UNREACHABLE_MS) throw error;
    }
    await options.pause(POLL_MS);
  }
  throw new CodedError(
    "cancelled",
    "Cannot become the active server: this standby server was stopped while it waited to take over",
  );
}

interface AcquiredLease {
  readonly lease: bigint;
  readonly createRevision: bigint;
  readonly expiresAtMs: number;
}

async function checkWinner({ client, check }: CampaignOptions, won: AcquiredLease): Promise<void> {
  try {
    await check?.(true);
  } catch (error) {
    await client.revokeLease(won.lease).catch(() => {});
    throw error;
  }
}

/** Tries to create the key. */
async function attempt(options: CampaignOptions): Promise<AcquiredLease | undefined> {
  const { client, key, identity, ttlSeconds } = options;
  const askedAtMs = performance.now();
  const { id: lease } = await client.grantLease(ttlSeconds);
  const { succeeded, header } = await client.txn({
    compare: [{
      key,
      target: Compare_CompareTarget.CREATE,
      result: Compare_CompareResult.EQUAL,
      targetUnion: { case: "createRevision", value: 0n },
    }],
    success: [{
      request: {
        case: "requestPut",
        value: { key, value: new TextEncoder().encode(identity), lease },
      },
    }],
  });
  if (succeeded && header !== undefined) {
    const expiresAtMs = askedAtMs + ttlSeconds * 1000;
    return { lease, createRevision: header.revision, expiresAtMs };
  }
  await client.revokeLease(lease);
  return undefined;
}

/** Renews the lease until it is given up or lost. */
function keepLeaseAlive(options: CampaignOptions, won: AcquiredLease): Leadership {
  const { client, ttlSeconds, onLost } = options;
  // Also the timeout of one renewal, which leaves time to ask every member before the lease ends.
  const periodMs = ttlSeconds * 1000 / 5;
  let { expiresAtMs } = won;
  let lost: CodedError | undefined;
  let resigned = false;
  let timer: ReturnType<typeof setTimeout> | undefined;
  const lose = (reason: string): void => {
    if (lost !== undefined || resigned) return;
    lost = new CodedError(
      "aborted",
      `This server is no longer the active server: ${reason}; restart it`,
    );
    onLost(lost);
  };
  const renew = async (): Promise<void> => {
    let failure: string | undefined;
    const askedAtMs = performance.now();
    // A process that was paused detects the expired lease here.
    if (askedAtMs > expiresAtMs) return lose("the process was paused until its etcd lease expired");
    try {
      const ttl = await client.keepLease(won.lease, periodMs);
      if (ttl === 0) return lose("its etcd lease has expired");
      expiresAtMs = askedAtMs + ttl * 1000;
    } catch (error) {
      failure = formatError(error);
    }
    if (lost !== undefined || resigned) return;
    // After a failure the client has moved to the next member, which is asked without delay.
    const nextMs = askedAtMs + (failure === undefined ? periodMs : RETRY_MS);
    if (failure !== undefined && performance.now() + RETRY_MS > expiresAtMs) {
      return lose(`its etcd lease could not be renewed: ${failure}`);
    }
    timer = setTimeout(renew, Math.max(0, nextMs - performance.now()));
  };
  timer = setTimeout(renew, periodMs);
  return {
    createRevision: won.createRevision,
    lost() {
      if (performance.now() > expiresAtMs) lose("its etcd lease has expired");
      return lost;
    },
    async resign() {
      if (resigned) return;
      resigned = true;
      clearTimeout(timer);
      if (lost === undefined) await client.revokeLease(won.lease).catch(() => {});
    },
  };
}
