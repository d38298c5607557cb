// SPDX-License-Identifier: AGPL-3.0-or-later

/** The decoded state as of one etcd revision, which a watch can bring up to date. @module */

import { Buffer } from "node:buffer";
import { isSameBytes } from "../../../base/bytes.ts";
import { CodedError } from "../../../base/errors.ts";
import { nextTick } from "../../../base/tick.ts";
import { type Event, Event_EventType, type KeyValue } from "../../../../proto/gen/etcd/etcd_pb.ts";
import type { Kind } from "../../resource.ts";
import { RawResource } from "../../state/raw_resource.ts";
import type { StoreImage } from "../../state/store.ts";
import type { Codec } from "../codec.ts";
import { decodeEpochs } from "../epochs.ts";
import { readFormat } from "../format.ts";
import { decodeNumber, kindKey, type KindNumbers } from "../numbers.ts";
import type { EtcdClient } from "./client.ts";
import { type EtcdLayout, rangeEnd } from "./layout.ts";

/** Where a state is, and how to read it. */
export interface ReplicaSource {
  readonly client: EtcdClient;
  readonly layout: EtcdLayout;
  readonly codec: Codec;
}

/** The number of keys loaded per page. Decoding one page must not block the event loop for long. */
const PAGE = 200;

/** The approximate number of keys in one range of a load, and the most ranges of one kind. */
const RANGE = 5 * PAGE;
const MAX_RANGES = 1_000;

/** The number of decoded resources that the state takes in one turn of the event loop. */
const PIECE = 2_000;

const decoder = new TextDecoder();

/** After an error other than `unavailable`, a replica must not be used again. */
export class Replica {
  readonly #client: EtcdClient;
  readonly #layout: EtcdLayout;
  readonly #codec: Codec;
  /** Batuta's own keys and the resources, by the text of their keys. */
  readonly #own = new Map<string, KeyValue>();
  readonly #resources = new Map<string, RawResource>();
  #revision = 0n;

  private constructor({ client, layout, codec }: ReplicaSource) {
    this.#client = client;
    this.#layout = layout;
    this.#codec = codec;
  }

  /** Reads the whole state. Throws an error with advice if any part is unreadable. */
  static async load(source: ReplicaSource): Promise<Replica> {
    const replica = new Replica(source);
    const { kvs, header } = await replica.#readOwn(0n);
    replica.#revision = header?.revision ?? 0n;
    for (const pair of kvs) replica.#put(pair);
    replica.#checkFormatAndKey();
    let start = source.layout.resources;
    for (const end of replica.#rangeEnds()) {
      for await (const page of replica.#pages(start, end)) {
        for (const pair of page) replica.#put(pair);
      }
      start = end;
    }
    return replica;
  }

  /** The etcd revision up to which all changes are included. */
  get revision(): bigint {
    return this.#revision;
  }

  /** The value of one of Batuta's own keys. */
  own(key: Uint8Array): Uint8Array | undefined {
    return this.#own.get(decoder.decode(key))?.value;
  }

  /**
   * Throws unless etcd's history continues this replica. After a restore of etcd, the same revision
   * can mean other data. Batuta's own keys tell: every commit writes one, and they include the
   * leader's lease and a random number for each start.
   */
  async verify(): Promise<void> {
    const { kvs, header } = await this.#readOwn(0n);
    // Skipping the revisions of other keys keeps the replica of a quiet state ahead of compaction.
    if (header !== undefined && header.revision >= this.#revision && this.#hasOwn(kvs)) {
      this.#revision = header.revision;
    } else if (!this.#hasOwn((await this.#readOwn(this.#revision)).kvs)) {
      throw new CodedError(
        "aborted",
        `etcd has other data at revision ${this.#revision} than before, as after a restore`,
      );
    }
  }

  /** Applies etcd's changes until `isDone` returns true after one, or the signal aborts. */
  follow(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    const { own, resources } = this.#layout;
    // One watch keeps the order of both ranges. The keys between them belong to others.
    const request = { key: own, rangeEnd: rangeEnd(resources), startRevision: this.#revision + 1n };
    return this.#client.watch(request, (events) => {
      for (const event of events) this.#apply(event);
      return isDone();
    }, signal);
  }

  /** Checks that the state is whole and hands it over. Reading the image empties the replica. */
  release(): { readonly image: StoreImage; readonly kinds: Map<string, Kind & KindNumbers> } {
    const format = this.#checkFormatAndKey();
    const kinds = this.#countKinds();
    const image: StoreImage = {
      format,
      revision: decodeNumber(this.own(this.#layout.revision)),
      epochs: decodeEpochs(this.own(this.#layout.epochs) ?? new Uint8Array(0)),
      kinds: [...kinds.values()],
      resources: this.#pieces(),
      readTypes: (types) =>
        Promise.resolve(
          [...this.#resources.values()].filter(({ metadata }) => types.has(metadata.type)),
        ),
    };
    return { image, kinds };
  }

  async *#pieces(): AsyncIterable<readonly RawResource[]> {
    const all = [...this.#resources.values()];
    this.#resources.clear();
    while (all.length > 0) {
      yield all.splice(0, PIECE);
      await nextTick();
    }
  }

  /** Revision 0 is the present. */
  #readOwn(revision: bigint): ReturnType<EtcdClient["range"]> {
    const key = this.#layout.own;
    return this.#client.range({ key, rangeEnd: rangeEnd(key), revision });
  }

  #hasOwn(pairs: readonly KeyValue[]): boolean {
    return pairs.length === this.#own.size && pairs.every(({ key, value, modRevision, lease }) => {
      const known = this.#own.get(decoder.decode(key));
      return known?.modRevision === modRevision && known.lease === lease &&
        isSameBytes(known.value, value);
    });
  }

  #apply({ type, kv }: Event): void {
    if (kv === undefined) return;
    this.#revision = kv.modRevision;
    if (type === Event_EventType.PUT) return this.#put(kv);
    this.#own.delete(decoder.decode(kv.key));
    this.#resources.delete(decoder.decode(kv.key));
  }

  #put(pair: KeyValue): void {
    const { key, value } = pair;
    const name = decoder.decode(key);
    if (startsWith(key, this.#layout.resources)) this.#resources.set(name, this.#read(name, pair));
    else if (startsWith(key, this.#layout.own)) {
      // Copies, so that the buffer of the whole response can be freed.
      this.#own.set(name, { ...pair, key: new Uint8Array(key), value: new Uint8Array(value) });
    }
  }

  /** Returns the format. */
  #checkFormatAndKey(): number {
    const format = readFormat(this.own(this.#layout.format), "the state in etcd");
    const record = this.own(this.#layout.keyCheck);
    try {
      if (record !== undefined) this.#codec.open(record);
    } catch (cause) {
      throw new CodedError(
        "failedPrecondition",
        "Cannot read the state in etcd: it was written with a different state key; check state.key",
        { cause },
      );
    }
    return format;
  }

  /**
   * Splits the resource keys into adjacent ranges. For every page, etcd counts all keys up to the
   * end of the range, so paging through a single range would take quadratic time.
   */
  #rangeEnds(): Uint8Array[] {
    const ends = [rangeEnd(this.#layout.resources)];
    for (const { key, value } of this.#own.values()) {
      const kind = this.#layout.kindOf(key);
      if (kind === undefined) continue;
      // A damaged count is reported after the load.
      const parts = Math.min(Math.round(decodeNumber(value, 1) / RANGE), MAX_RANGES);
      for (let at = 0; at < parts; at++) ends.push(this.#layout.quantile(kind, at / parts));
    }
    return ends.sort(Buffer.compare);
  }

  /** The stored pairs of a range, as of the replica's revision. */
  async *#pages(key: Uint8Array, end: Uint8Array): AsyncIterable<readonly KeyValue[]> {
    const revision = this.#revision;
    for (let more = true; more;) {
      const page = await this.#client.range({ key, rangeEnd: end, limit: BigInt(PAGE), revision });
      more = page.more;
      const last = page.kvs[page.kvs.length - 1];
      if (last === undefined) return;
      // The smallest key that sorts after the last one.
      key = new Uint8Array(last.key.length + 1);
      key.set(last.key);
      yield page.kvs;
    }
  }

  #read(name: string, { key, value, version }: KeyValue): RawResource {
    let resource: RawResource;
    try {
      resource = RawResource.fromWire(this.#codec.open(value));
    } catch (cause) {
      throw new CodedError(
        "dataLoss",
        `Cannot read the state in etcd: the record "${name}" cannot be decrypted or decoded; nothing was changed`,
        { cause },
      );
    }
    if (!isSameBytes(this.#layout.resource(resource.metadata), key)) {
      throw new CodedError(
        "dataLoss",
        `Cannot read the state in etcd: the record "${name}" contains a different resource than expected for its key, so the state is damaged`,
      );
    }
    // In this layout, the version of the etcd key is the version of the resource. After an import,
    // the key is younger than its resource.
    if (resource.metadata.version >= Number(version)) return resource;
    const metadata = { ...resource.metadata, version: Number(version) };
    return new RawResource(metadata, resource.protoSpec, resource.yamlSpec);
  }

  #countKinds(): Map<string, Kind & KindNumbers> {
    // A kind that only another program has written has no stored count.
    const kinds = new Map<string, Kind & { revision: number; count: number }>();
    let last: Kind & { revision: number; count: number } | undefined;
    for (const { metadata: { namespace, type } } of this.#resources.values()) {
      if (last?.type !== type || last.namespace !== namespace) {
        last = kinds.get(kindKey({ namespace, type })) ??
          { namespace, type, revision: 0, count: 0 };
        kinds.set(kindKey(last), last);
      }
      last.count++;
    }
    for (const { key, value } of this.#own.values()) {
      const kind = this.#layout.kindOf(key);
      if (kind === undefined) continue;
      const [found, count] = [kinds.get(kindKey(kind))?.count ?? 0, decodeNumber(value, 1)];
      if (found !== count) {
        throw new CodedError(
          "dataLoss",
          `Cannot read the state in etcd: ${found} of ${count} resources of ` +
            `${kind.namespace}/${kind.type} were found; restore etcd from a snapshot, nothing was changed`,
        );
      }
      kinds.set(kindKey(kind), { ...kind, revision: decodeNumber(value), count });
    }
    return kinds;
  }
}

function startsWith(key: Uint8Array, prefix: Uint8Array): boolean {
  return prefix.every((byte, at) => key[at] === byte);
}
