// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The database files and alarms of one cluster's etcd members.
 *
 * As in real etcd, a file grows only when it has no free pages and shrinks only by a
 * defragmentation, and one member's alarm makes all members refuse writes until it is disarmed.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { ByteStream } from "../../lib/rpc/stream/stream.ts";

/** An alarm and the member that has raised it. */
export interface Alarm {
  readonly memberId: bigint;
  readonly type: "NOSPACE" | "CORRUPT";
}

/** What a member's status says about its database. */
export interface DatabaseStatus {
  readonly sizeBytes: number;
  readonly inUseBytes: number;
  /** Those of all members. */
  readonly alarms: readonly Alarm[];
  /** Replaces the emulated leader. */
  readonly leader?: bigint;
}

/** Serves the Talos calls about databases. A test may put real etcd members behind it. */
export interface DatabaseBackend {
  /** etcd reads its quota only when it starts. */
  start(id: bigint, machineId: string, quotaBytes: number): void | Promise<void>;
  status(id: bigint): DatabaseStatus | Promise<DatabaseStatus>;
  /** @param sleep Waits for a duration on a real machine. */
  defragment(id: bigint, sleep: (realMs: number) => Promise<void>): Promise<void>;
  /** Clears every alarm of every member, and returns them. */
  disarm(id: bigint): readonly Alarm[] | Promise<readonly Alarm[]>;
  /** Connects to a real member's client port, without TLS. */
  dial?(id: bigint): Promise<ByteStream>;
}

interface File {
  sizeBytes: number;
  quotaBytes: number;
  /** Resolves when the running defragmentations have ended. */
  blocked?: Promise<void> | undefined;
}

/** etcd's default quota. */
export const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;

/** The data of a new cluster. */
const INITIAL_BYTES = 3 << 20;

/** A defragmentation takes one second, and one more for each 50 MB that are in use. */
const COPIED_BYTES_PER_MS = 50_000;

/** The emulated databases. All members have the same data, in files of different sizes. */
export class EtcdDatabases implements DatabaseBackend {
  readonly #files = new Map<bigint, File>();
  readonly #changed: () => void;
  readonly #nowMs: () => number;
  #inUseBytes = INITIAL_BYTES;
  #compactedRevision = 0n;
  #alarms: Alarm[] = [];
  /** The newest revision. */
  revision = 1n;
  /** Since when writes are refused; absent without an alarm. */
  refusesSinceMs: number | undefined;

  constructor(changed: () => void, nowMs: () => number) {
    [this.#changed, this.#nowMs] = [changed, nowMs];
  }

  start(id: bigint, _machineId: string, quotaBytes: number): void {
    const sizeBytes = Math.max(this.#files.get(id)?.sizeBytes ?? 0, this.#inUseBytes);
    this.#files.set(id, { sizeBytes, quotaBytes });
  }

  status(id: bigint): DatabaseStatus {
    const { sizeBytes = this.#inUseBytes } = this.#files.get(id) ?? {};
    return { sizeBytes, inUseBytes: this.#inUseBytes, alarms: this.#alarms };
  }

  async defragment(id: bigint, sleep: (realMs: number) => Promise<void>): Promise<void> {
    const file = this.#files.get(id);
    if (file === undefined) return;
    const copied = (file.blocked ?? Promise.resolve()).then(async () => {
      await sleep(1_000 + this.#inUseBytes / COPIED_BYTES_PER_MS);
      file.sizeBytes = this.#inUseBytes;
    });
    const blocked = file.blocked = copied.catch(() => {}).then(() => {
      if (file.blocked === blocked) file.blocked = undefined;
      this.#changed();
    });
    this.#changed();
    await blocked;
    await copied;
  }

  disarm(): readonly Alarm[] {
    const cleared = this.#alarms;
    this.#alarms = [];
    this.refusesSinceMs = undefined;
    return cleared;
  }

  /** Resolves when a member serves requests again; absent if it does now. */
  blocked(id: bigint | undefined): Promise<void> | undefined {
    return this.#files.get(id ?? 0n)?.blocked;
  }

  /** Stores data. The first member that reaches its quota raises `NOSPACE`, and the rest is refused. */
  write(bytes: number): void {
    if (this.#alarms.length > 0) return;
    this.revision++;
    const wanted = this.#inUseBytes + bytes;
    const [full] = [...this.#files].sort(([, a], [, b]) => a.quotaBytes - b.quotaBytes)
      .filter(([, { sizeBytes, quotaBytes }]) => Math.max(wanted, sizeBytes) >= quotaBytes);
    this.#inUseBytes = Math.min(wanted, Math.max(this.#inUseBytes, full?.[1].quotaBytes ?? wanted));
    for (const file of this.#files.values()) {
      file.sizeBytes = Math.max(file.sizeBytes, this.#inUseBytes);
    }
    if (full !== undefined) this.raise({ memberId: full[0], type: "NOSPACE" });
  }

  /** Serves a client's compaction, which works also during the alarm `NOSPACE`. No revision is old. */
  compactTo(revision: bigint): void {
    if (revision <= this.#compactedRevision) {
      throw new CodedError("outOfRange", "etcdserver: mvcc: required revision has been compacted");
    }
    this.#compactedRevision = revision;
  }

  raise(alarm: Alarm): void {
    this.#alarms = [...this.#alarms, alarm];
    this.refusesSinceMs ??= this.#nowMs();
  }

  /** Forgets the files of removed members. Their alarms stay until the whole cluster is lost. */
  keepOnly(ids: readonly bigint[]): void {
    for (const id of this.#files.keys()) if (!ids.includes(id)) this.#files.delete(id);
    if (ids.length > 0) return;
    this.#inUseBytes = INITIAL_BYTES;
    this.disarm();
  }
}
