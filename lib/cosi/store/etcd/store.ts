// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The etcd state store for high availability. Several servers share one etcd, and only the leader
 * writes.
 *
 * @module
 */

import type { MessageInitShape } from "@bufbuild/protobuf";
import { isSameBytes } from "../../../base/bytes.ts";
import { type Clock, systemClock } from "../../../base/clock.ts";
import { CodedError, codeOf } from "../../../base/errors.ts";
import {
  Compare_CompareResult,
  Compare_CompareTarget,
  type CompareSchema,
  type RequestOpSchema,
} from "../../../../proto/gen/etcd/etcd_pb.ts";
import type { Kind, Ref } from "../../resource.ts";
import type { RawResource } from "../../state/raw_resource.ts";
import { type Codec, createCodec, KEY_CHECK, type StateKeys } from "../codec.ts";
import { encodeEpochs } from "../epochs.ts";
import { createEtcdClient, type EtcdClient, type EtcdClientOptions } from "./client.ts";
import { keepCompacting } from "./compaction.ts";
import { type EtcdLayout, etcdLayout } from "./layout.ts";
import { campaign, type Leadership } from "./leadership.ts";
import { Follower, type FollowerEvents } from "./follower.ts";
import type { Replica, ReplicaSource } from "./replica.ts";
import { FORMAT } from "../format.ts";
import { encodeNumbers, kindKey, type KindNumbers } from "../numbers.ts";
import {
  countDelta,
  extendStore,
  type Store,
  type StoreBatch,
  type StoreImage,
} from "../../state/store.ts";
import { checkPrefix, claimPrefix } from "./prefix_claim.ts";

export interface EtcdStoreOptions extends EtcdClientOptions, FollowerEvents {
  /** The common prefix of all resource keys. */
  readonly prefix?: string | undefined;
  /** Stored with the state. A server with another name cannot open it. */
  readonly serverName?: string | undefined;
  /** The encryption keys. Records are not encrypted when absent. */
  readonly keys?: StateKeys | undefined;
  /** The name under which other servers see this server. */
  readonly identity: string;
  /** The lease TTL in seconds: the longest time without an active server after a crash. */
  readonly leaseTtlSeconds?: number | undefined;
  /**
   * Whether this server started the etcd, so that no other server can use it. An existing leader
   * key is then stale and is revoked at once.
   */
  readonly isAlone?: boolean | undefined;
  /** How often the active server compacts etcd's history; never when absent or 0. */
  readonly compactEveryMs?: number | undefined;
  readonly onCompactionError?: ((error: unknown) => void) | undefined;
  /** Cancels the wait for the leadership. */
  readonly signal?: AbortSignal | undefined;
  /** Called whenever another server is found to be the leader. */
  readonly onStandby?: ((active: string) => void) | undefined;
  /** Called whenever etcd refuses the lease. Without it, the opening fails instead of waiting. */
  readonly onLeaseRefused?: ((error: unknown) => void) | undefined;
  /** Called once when this server becomes the leader. */
  readonly onActive?: (() => void) | undefined;
  /** Called once when the leadership is lost. The server must exit immediately. */
  readonly onLost: (error: CodedError) => void;
  readonly clock?: Clock | undefined;
}

const LEASE_TTL_SECONDS = 5;

/** etcd allows 128 operations per transaction, and some are needed for Batuta's own keys. */
const BATCH_CHANGES = 50;

/** etcd refuses requests of more than 1.5 MiB. */
const BATCH_BYTES = 1 << 20;
const RECORD_BYTES = 1_500_000;

const RETRY_MS = 200;

type Op = MessageInitShape<typeof RequestOpSchema>;
type Comparison = MessageInitShape<typeof CompareSchema>;

/**
 * Opens the store: waits, perhaps for days, until this server is the active one.
 *
 * Throws `unavailable` when no member can be reached, `cancelled` when the signal aborts.
 */
export async function openEtcdStore(options: EtcdStoreOptions): Promise<Store> {
  const { prefix = "/cosi", serverName } = options;
  const layout = etcdLayout(prefix);
  const client = createEtcdClient(options);
  const source = { client, layout, codec: createCodec(options.keys) };
  const follower = new Follower(source, options);
  try {
    const leadership = await campaign({
      ...options,
      client,
      key: layout.leader,
      ttlSeconds: options.leaseTtlSeconds ?? LEASE_TTL_SECONDS,
      check: (hasWon) => (hasWon ? claimPrefix : checkPrefix)(client, { prefix, serverName }),
      pause: (ms) => follower.whileLeaderStays(ms),
      onStandby(active) {
        options.onStandby?.(active);
        follower.start();
      },
    });
    follower.stop();
    options.onActive?.();
    const { clock = systemClock, compactEveryMs: everyMs, onCompactionError: onError } = options;
    const read = (): Promise<Replica> => follower.takeAt(leadership.createRevision);
    const store = new EtcdStore(source, read, leadership, clock);
    if (!everyMs) return store;
    const stop = new AbortController();
    const key = layout.leader;
    const compacting = keepCompacting({ client, key, everyMs, clock, onError }, stop.signal);
    return extendStore(store, {
      async close() {
        stop.abort();
        await store.close();
        await compacting;
      },
    });
  } catch (error) {
    follower.stop();
    client.close();
    throw error;
  }
}

class EtcdStore implements Store {
  readonly immediate = false;
  readonly batchLimits = { changes: BATCH_CHANGES, bytes: BATCH_BYTES };
  readonly #client: EtcdClient;
  readonly #layout: EtcdLayout;
  readonly #codec: Codec;
  readonly #leadership: Leadership;
  readonly #clock: Clock;
  readonly #read: () => Promise<Replica>;
  #kinds = new Map<string, Kind & KindNumbers>();
  /** The value of the revision key, absent in a new state. */
  #revision: Uint8Array | undefined;
  #hasKeyCheck = false;

  constructor(
    { client, layout, codec }: ReplicaSource,
    read: () => Promise<Replica>,
    leadership: Leadership,
    clock: Clock,
  ) {
    this.#client = client;
    this.#layout = layout;
    this.#codec = codec;
    this.#read = read;
    this.#leadership = leadership;
    this.#clock = clock;
  }

  async load(): Promise<StoreImage> {
    const replica = await this.#read();
    const { image, kinds } = replica.release();
    this.#revision = replica.own(this.#layout.revision);
    this.#hasKeyCheck = replica.own(this.#layout.keyCheck) !== undefined;
    this.#kinds = kinds;
    return image;
  }

  async commit(batch: StoreBatch): Promise<void> {
    const ops: Op[] = [];
    const kinds = new Map<string, Kind & KindNumbers>();
    for (const { ref, resource, revision, storedVersion } of batch.changes) {
      ops.push(this.#op(ref, resource));
      const id = kindKey(ref);
      const count = (kinds.get(id) ?? this.#kinds.get(id))?.count ?? 0;
      const delta = countDelta(storedVersion > 0, resource !== undefined);
      const { namespace, type } = ref;
      kinds.set(id, { namespace, type, revision, count: count + delta });
    }
    for (const kind of kinds.values()) {
      ops.push(put(this.#layout.kind(kind), encodeNumbers(kind.revision, kind.count)));
    }
    const revision = encodeNumbers(batch.revision);
    ops.push(put(this.#layout.revision, revision));
    if (batch.epochs !== undefined) {
      ops.push(put(this.#layout.epochs, encodeEpochs(batch.epochs)));
      ops.push(put(this.#layout.format, Uint8Array.of(batch.format ?? FORMAT)));
    }
    if (!this.#hasKeyCheck || batch.keyRotated) {
      ops.push(put(this.#layout.keyCheck, this.#codec.seal(KEY_CHECK)));
    }
    await this.#fenced(ops, revision);
    this.#revision = revision;
    this.#hasKeyCheck = true;
    for (const [key, kind] of kinds) this.#kinds.set(key, kind);
  }

  isFenced(): boolean {
    return this.#leadership.lost() !== undefined;
  }

  #op(ref: Ref, resource: RawResource | undefined): Op {
    const key = this.#layout.resource(ref);
    if (resource === undefined) return remove(key);
    const record = this.#codec.seal(resource.wire);
    if (record.length <= RECORD_BYTES) return put(key, record);
    throw new CodedError(
      "invalidArgument",
      `Cannot store ${ref.type} "${ref.namespace}/${ref.id}": it has ${record.length} bytes, and ` +
        `etcd accepts at most ${RECORD_BYTES}`,
    );
  }

  /** Commits only if this server is still the leader and nothing else has changed the revision. */
  async #fenced(success: Op[], revision: Uint8Array): Promise<void> {
    const { leader, revision: revisionKey } = this.#layout;
    const compare = [
      created(leader, this.#leadership.createRevision),
      this.#revision === undefined ? created(revisionKey, 0n) : valued(revisionKey, this.#revision),
    ];
    const failure = [read(leader), read(revisionKey)];
    for (let uncertain = false;; uncertain = true) {
      const lost = this.#leadership.lost();
      if (lost !== undefined) throw lost;
      try {
        const { succeeded, responses } = await this.#client.txn({ compare, success, failure });
        if (succeeded) return;
        const [holder, stored] = responses.map(({ response }) => response.value?.kvs[0]);
        const isActive = holder?.createRevision === this.#leadership.createRevision;
        // An earlier attempt succeeded, but its response was lost.
        if (uncertain && isActive && stored && isSameBytes(stored.value, revision)) return;
        throw new CodedError(
          "aborted",
          isActive
            ? "Cannot write: another program has changed the state in etcd"
            : "Cannot write: another server has become the active server",
        );
      } catch (error) {
        if (codeOf(error) === "resourceExhausted") {
          if (await this.#isStored(revision)) return;
          throw error;
        }
        if (codeOf(error) !== "unavailable") throw error;
      }
      await this.#clock.sleep(RETRY_MS);
    }
  }

  /**
   * Whether a batch is stored although etcd has refused it. etcd applies the transaction that
   * exceeds its quota and reports the error afterwards, and an earlier attempt may have succeeded.
   */
  async #isStored(revision: Uint8Array): Promise<boolean> {
    if (this.#revision !== undefined && isSameBytes(this.#revision, revision)) return false;
    for (;; await this.#clock.sleep(RETRY_MS)) {
      const found = await this.#client.range({ key: this.#layout.revision }).catch((error) => {
        if (codeOf(error) !== "unavailable" && codeOf(error) !== "resourceExhausted") throw error;
      });
      const lost = this.#leadership.lost();
      if (lost !== undefined) throw lost;
      if (found !== undefined) return found.kvs.some(({ value }) => isSameBytes(value, revision));
    }
  }

  async close(): Promise<void> {
    await this.#leadership.resign();
    this.#client.close();
  }
}

function put(key: Uint8Array, value: Uint8Array): Op {
  return { request: { case: "requestPut", value: { key, value } } };
}

function remove(key: Uint8Array): Op {
  return { request: { case: "requestDeleteRange", value: { key } } };
}

function read(key: Uint8Array): Op {
  return { request: { case: "requestRange", value: { key } } };
}

function created(key: Uint8Array, value: bigint): Comparison {
  const target = Compare_CompareTarget.CREATE;
  const result = Compare_CompareResult.EQUAL;
  return { key, target, result, targetUnion: { case: "createRevision", value } };
}

function valued(key: Uint8Array, value: Uint8Array): Comparison {
  const target = Compare_CompareTarget.VALUE;
  const result = Compare_CompareResult.EQUAL;
  return { key, target, result, targetUnion: { case: "value", value } };
}
