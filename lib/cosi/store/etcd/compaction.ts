// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Compacts an external etcd. By default etcd keeps every revision, and it refuses all writes once
 * the history fills its space quota.
 *
 * Compaction affects all keys, so the servers of one etcd take turns through a shared key: a server
 * that finds it unchanged after a whole interval rewrites it and compacts.
 *
 * @module
 */

import type { Clock } from "../../../base/clock.ts";
import { codeOf } from "../../../base/errors.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
} from "../../../../proto/gen/etcd/etcd_pb.ts";
import type { EtcdClient } from "./client.ts";

export interface CompactionOptions {
  readonly client: EtcdClient;
  /** Any key that this client may read. */
  readonly key: Uint8Array;
  readonly everyMs: number;
  readonly clock: Clock;
  readonly onError?: ((error: unknown) => void) | undefined;
}

/** Without a slash, it is below no prefix. Its value is the last compacted revision. */
const TURN_KEY = new TextEncoder().encode("batuta-compaction");

/** What a server has seen in one round. */
interface Round {
  readonly revision: bigint;
  readonly turn?: Uint8Array | undefined;
}

/** Whether no other server has taken a turn since the earlier round. */
async function takeTurn(client: EtcdClient, { revision, turn }: Round): Promise<boolean> {
  const { CREATE, VALUE } = Compare_CompareTarget;
  const unchanged = turn === undefined
    ? { target: CREATE, targetUnion: { case: "createRevision", value: 0n } } as const
    : { target: VALUE, targetUnion: { case: "value", value: turn } } as const;
  const value = { key: TURN_KEY, value: new TextEncoder().encode(String(revision)) };
  const { succeeded } = await client.txn({
    compare: [{ key: TURN_KEY, result: Compare_CompareResult.EQUAL, ...unchanged }],
    success: [{ request: { case: "requestPut", value } }],
  });
  return succeeded;
}

/** Compacts to the revision of the previous round, so one interval of history always remains. */
export async function keepCompacting(
  { client, key, everyMs, clock, onError }: CompactionOptions,
  signal: AbortSignal,
): Promise<void> {
  let previous: Round | undefined;
  while (!signal.aborted) {
    try {
      const due = previous;
      // A full etcd, or a role that allows only the server's prefix, must not stop the compaction.
      const isOwnTurn = due !== undefined && await takeTurn(client, due).catch(() => true);
      previous = {
        revision: (await client.range({ key })).header?.revision ?? 0n,
        turn: await client.range({ key: TURN_KEY }).then(
          ({ kvs }) => kvs[0]?.value,
          () => undefined,
        ),
      };
      if (isOwnTurn) await client.compact(due.revision);
    } catch (error) {
      // `outOfRange`: the revision is already compacted.
      if (codeOf(error) !== "outOfRange" && !signal.aborted) onError?.(error);
    }
    await clock.sleep(everyMs, signal);
  }
}
