// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Deno KV state store, for temporary and hosted servers.
 *
 * Deno KV has no lock, so a store at an explicit file path gets a lock file. Other stores are
 * unlocked, but each commit checks that no other process has written. If two processes open such a
 * store, the later one continues, and the earlier one fails at its next write and exits.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { CodedError, formatError } from "../../../base/errors.ts";
import { type DiskRefusal, findDiskRefusal } from "../../../base/disk.ts";
import type { Kind, Ref } from "../../resource.ts";
import { RawResource } from "../../state/raw_resource.ts";
import { type Codec, createCodec, KEY_CHECK, type StateKeys } from "../codec.ts";
import { decodeEpochs, encodeEpochs } from "../epochs.ts";
import { lockFile } from "../file_lock.ts";
import { FORMAT, readFormat } from "../format.ts";
import { decodeNumber, encodeNumbers, kindKey, type KindNumbers } from "../numbers.ts";
import { countDelta, type Store, type StoreBatch, type StoreImage } from "../../state/store.ts";
import { CHECK, EPOCHS, FORMAT_KEY, KINDS, recordKey, RESOURCES, REVISION } from "./layout.ts";

export interface KvOptions {
  /** The file path. When absent, Deno's default location is used. */
  readonly path?: string | undefined;
  /** The encryption keys. Records are not encrypted when absent. */
  readonly keys?: StateKeys | undefined;
}

/** Deno KV limits a value to 65,536 bytes, including its type information. */
const PART_BYTES = 65_000;

/** Deno KV takes at most 1,000 mutations and 819,200 bytes at once. */
const BATCH_CHANGES = 200;
const BATCH_BYTES = 400_000;
const RECORD_BYTES = 700_000;

/** The number of resources in one batch while loading. */
const PIECE = 200;

/** Opens the store. Throws `unavailable` if another process has locked the file. */
export async function openKvStore({ path, keys }: KvOptions): Promise<Store> {
  const where = path === undefined ? "at Deno's default location" : `"${path}"`;
  const isFile = path !== undefined && path !== ":memory:" && !/^https?:/.test(path);
  let kv: Deno.Kv;
  try {
    kv = await Deno.openKv(path);
  } catch (cause) {
    throw new CodedError(
      "failedPrecondition",
      `Cannot open KV store ${where}; check that the path is right and the file undamaged`,
      { cause },
    );
  }
  try {
    const lock = isFile ? await lockFile(path, `KV store ${where}`) : undefined;
    return new KvStore(kv, where, createCodec(keys), lock, isFile ? path : undefined);
  } catch (error) {
    kv.close();
    throw error;
  }
}

class KvStore implements Store {
  readonly immediate = false;
  readonly batchLimits = { changes: BATCH_CHANGES, bytes: BATCH_BYTES };
  readonly #kv: Deno.Kv;
  readonly #where: string;
  readonly #file: string | undefined;
  readonly #codec: Codec;
  readonly #lock: Deno.FsFile | undefined;
  readonly #kinds = new Map<string, Kind & KindNumbers>();
  /** How many parts a record has, for those of more than one. */
  readonly #parts = new Map<string, number>();
  /** The versionstamp of the revision key, as this process last read or wrote it. */
  #stamp: string | null = null;
  #hasKeyCheck = false;
  /** The state of the disk after the last commit, if that failed. */
  #refusal: DiskRefusal | undefined;

  constructor(
    kv: Deno.Kv,
    where: string,
    codec: Codec,
    lock: Deno.FsFile | undefined,
    file: string | undefined,
  ) {
    this.#file = file;
    this.#kv = kv;
    this.#where = where;
    this.#codec = codec;
    this.#lock = lock;
  }

  async load(): Promise<StoreImage> {
    const entry = await this.#kv.get<Uint8Array>(FORMAT_KEY);
    const format = readFormat(entry.value, `KV store ${this.#where}`);
    const [revision, epochs, check] = await this.#kv.getMany<[Uint8Array, Uint8Array, Uint8Array]>(
      [REVISION, EPOCHS, CHECK],
    );
    this.#stamp = revision.versionstamp;
    this.#hasKeyCheck = check.value !== null;
    if (check.value !== null) this.#checkKey(check.value);
    for await (const { key, value } of this.#kv.list<Uint8Array>({ prefix: KINDS })) {
      const [namespace, type] = key.slice(KINDS.length).map(String);
      const kind = { namespace: namespace ?? "", type: type ?? "" };
      const numbers = { revision: decodeNumber(value), count: decodeNumber(value, 1) };
      this.#kinds.set(kindKey(kind), { ...kind, ...numbers });
    }
    return {
      format,
      revision: decodeNumber(revision.value ?? undefined),
      epochs: decodeEpochs(epochs.value ?? new Uint8Array(0)),
      kinds: [...this.#kinds.values()],
      resources: this.#resources(),
    };
  }

  #checkKey(record: Uint8Array): void {
    try {
      this.#codec.open(record);
    } catch (cause) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot read KV store ${this.#where}: it was written with a different state key; check state.key`,
        { cause },
      );
    }
  }

  async *#resources(): AsyncIterable<readonly RawResource[]> {
    const found = new Map<string, number>();
    let piece: RawResource[] = [];
    for await (const { key, record } of this.#records()) {
      const resource = this.#read(key, record);
      const kind = kindKey(resource.metadata);
      found.set(kind, (found.get(kind) ?? 0) + 1);
      piece.push(resource);
      if (piece.length < PIECE) continue;
      yield piece;
      piece = [];
    }
    yield piece;
    for (const [kind, { namespace, type, count }] of this.#kinds) {
      if ((found.get(kind) ?? 0) === count) continue;
      throw new CodedError(
        "dataLoss",
        `Cannot read KV store ${this.#where}: ${found.get(kind) ?? 0} of ${count} resources of ` +
          `${namespace}/${type} were found; restore it from a backup, nothing was changed`,
      );
    }
  }

  /** The records with their parts put together; a part's first byte tells how many follow. */
  async *#records(): AsyncIterable<{ key: Deno.KvKey; record: Uint8Array }> {
    let parts: Uint8Array[] = [];
    for await (const { key, value } of this.#kv.list<Uint8Array>({ prefix: RESOURCES })) {
      parts.push(value.subarray(1));
      if (value[0] !== 0) continue;
      const [only] = parts;
      if (parts.length > 1) this.#parts.set(partsKey(key.slice(0, -1)), parts.length);
      const record = parts.length === 1 && only !== undefined
        ? only
        : new Uint8Array(Buffer.concat(parts));
      yield { key, record };
      parts = [];
    }
  }

  #read(key: Deno.KvKey, record: Uint8Array): RawResource {
    const name = key.slice(RESOURCES.length).join("/");
    let resource: RawResource;
    try {
      resource = RawResource.fromWire(this.#codec.open(record));
    } catch (cause) {
      throw new CodedError(
        "dataLoss",
        `Cannot read KV store ${this.#where}: the record ${name} cannot be decrypted or decoded; nothing was changed`,
        { cause },
      );
    }
    if (partsKey(recordKey(resource.metadata)) === partsKey(key.slice(0, -1))) return resource;
    throw new CodedError(
      "dataLoss",
      `Cannot read KV store ${this.#where}: the record ${name} contains a different resource than expected for its key, so the state is damaged`,
    );
  }

  async commit(batch: StoreBatch): Promise<void> {
    const atomic = this.#kv.atomic().check({ key: REVISION, versionstamp: this.#stamp });
    const kinds = new Map<string, Kind & KindNumbers>();
    const parts = new Map<string, number>();
    for (const { ref, resource, revision, storedVersion } of batch.changes) {
      parts.set(partsKey(recordKey(ref)), this.#change(atomic, ref, resource));
      const id = kindKey(ref);
      const count = (kinds.get(id) ?? this.#kinds.get(id))?.count ?? 0;
      const delta = countDelta(storedVersion > 0, resource !== undefined);
      const { namespace, type } = ref;
      kinds.set(id, { namespace, type, revision, count: count + delta });
    }
    for (const { namespace, type, revision, count } of kinds.values()) {
      atomic.set([...KINDS, namespace, type], encodeNumbers(revision, count));
    }
    atomic.set(REVISION, encodeNumbers(batch.revision));
    if (batch.epochs !== undefined) {
      atomic.set(EPOCHS, encodeEpochs(batch.epochs)).set(FORMAT_KEY, Uint8Array.of(FORMAT));
    }
    if (!this.#hasKeyCheck || batch.keyRotated) atomic.set(CHECK, this.#codec.seal(KEY_CHECK));
    // The disk may become writable between a failed commit and its test.
    const before = this.#refusal;
    this.#refusal = undefined;
    const result = await atomic.commit().catch((error) => {
      if (this.#file !== undefined) this.#refusal = findDiskRefusal(this.#file);
      throw explainCommitError(this.#where, error, this.#refusal ?? before);
    });
    if (!result.ok) {
      throw new CodedError(
        "aborted",
        `Cannot write KV store ${this.#where}: another process has opened and changed it`,
      );
    }
    this.#stamp = result.versionstamp;
    this.#hasKeyCheck = true;
    for (const [key, kind] of kinds) this.#kinds.set(key, kind);
    for (const [key, count] of parts) {
      if (count > 1) this.#parts.set(key, count);
      else this.#parts.delete(key);
    }
  }

  /** Adds the mutations of one change; returns how many parts the record then has. */
  #change(atomic: Deno.AtomicOperation, ref: Ref, resource: RawResource | undefined): number {
    const key = recordKey(ref);
    const before = this.#parts.get(partsKey(key)) ?? 1;
    const record = resource && this.#codec.seal(resource.wire);
    if (record !== undefined && record.length > RECORD_BYTES) {
      throw new CodedError(
        "invalidArgument",
        `Cannot store ${ref.type} "${ref.namespace}/${ref.id}": it has ${record.length} bytes, and ` +
          `Deno KV accepts at most ${RECORD_BYTES}`,
      );
    }
    const count = record === undefined ? 0 : Math.max(1, Math.ceil(record.length / PART_BYTES));
    for (let part = 0; part < count; part++) {
      const bytes = record?.subarray(part * PART_BYTES, (part + 1) * PART_BYTES);
      const value = new Uint8Array(1 + (bytes?.length ?? 0));
      value[0] = count - part - 1;
      if (bytes !== undefined) value.set(bytes, 1);
      atomic.set([...key, part], value);
    }
    for (let part = count; part < before; part++) atomic.delete([...key, part]);
    return count;
  }

  close(): Promise<void> {
    this.#kv.close();
    this.#lock?.close();
    return Promise.resolve();
  }
}

/** A full or read-only disk rolls the transaction back. After other errors its outcome is unknown. */
export function explainCommitError(where: string, cause: unknown, disk?: DiskRefusal): unknown {
  const doing = `Cannot write KV store ${where}`;
  // deno-lint-ignore batuta/no-message-matching -- SQLite writes this text, and Deno adds no code
  if (formatError(cause).includes("disk is full")) {
    return new CodedError(
      "resourceExhausted",
      `${doing}: no space is left on its disk; free up disk space`,
    );
  }
  if (disk !== "readOnly") return cause;
  return new CodedError("unavailable", `${doing}: its disk is read-only; mount it for writing`);
}

function partsKey(key: Deno.KvKey): string {
  return key.join("\0");
}
