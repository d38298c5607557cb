// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The entries (affiliates) of the embedded discovery service, with their TTLs and size limits.
 *
 * @module
 */

import { isSameBytes } from "../../../lib/base/bytes.ts";
import { CodedError } from "../../../lib/base/errors.ts";

/** The limits of the service. */
export const LIMITS = {
  /** Talos node IDs have 44 characters. */
  idLength: 128,
  /** A node's data takes a few hundred bytes, and more with many KubeSpan networks. */
  dataBytes: 16 * 1024,
  /** An encrypted IPv6 endpoint takes 32 bytes. */
  endpointBytes: 64,
  endpoints: 128,
  /** Discovery entries of a cluster. @limit Clusters */
  affiliates: 5_000,
  /** The first message of a watch has the whole cluster, and Go clients accept at most 4 MiB. */
  clusterBytes: 3 * 1024 * 1024,
  /** Talos asks for 30 minutes. */
  ttlMs: 3_600_000,
} as const;

/** An entry as clients see it. Its data is empty while only other nodes have reported endpoints. */
export interface Affiliate {
  readonly id: string;
  readonly data: Uint8Array;
  readonly endpoints: Uint8Array[];
}

/** A client's update. Without `data`, the stored data stays and is not renewed. */
export interface AffiliateUpdate {
  readonly id: string;
  readonly data?: Uint8Array | undefined;
  readonly endpoints: readonly Uint8Array[];
  readonly ttlMs: number;
}

/** Is called after each visible change. With `isDropped`, clients must forget the entry's data. */
export type ChangeListener = (cluster: string, id: string, isDropped: boolean) => void;

interface Item {
  readonly bytes: Uint8Array;
  readonly expiresMs: number;
}

interface Entry {
  readonly data: Item | undefined;
  /** By their base64 text. */
  readonly endpoints: ReadonlyMap<string, Item>;
}

interface ClusterEntries {
  readonly entries: Map<string, Entry>;
  bytes: number;
}

const NO_DATA = new Uint8Array();

/** The entries of all clusters, in memory. */
export class AffiliateTable {
  readonly #clusters = new Map<string, ClusterEntries>();
  readonly #nowMs: () => number;
  readonly #onChange: ChangeListener;
  /** Nothing expires before this time. */
  #nextExpiryMs = Infinity;

  /** @param nowMs A monotonic clock, so that a wrong system time expires nothing. */
  constructor(nowMs: () => number, onChange: ChangeListener) {
    this.#nowMs = nowMs;
    this.#onChange = onChange;
  }

  /** The number of entries in all clusters. */
  get size(): number {
    return this.#clusters.values().reduce((sum, { entries }) => sum + entries.size, 0);
  }

  get(cluster: string, id: string): Affiliate | undefined {
    const entry = this.#clusters.get(cluster)?.entries.get(id);
    return entry && affiliateOf(id, entry);
  }

  list(cluster: string): Affiliate[] {
    return [...this.#clusters.get(cluster)?.entries ?? []].map(([id, entry]) =>
      affiliateOf(id, entry)
    );
  }

  /**
   * Creates, changes or renews an entry.
   *
   * @throws CodedError `invalidArgument` or `resourceExhausted` beyond a limit. Nothing changes then.
   */
  update(cluster: string, update: AffiliateUpdate): void {
    checkUpdate(update);
    const { id } = update;
    const { entries, bytes = 0 } = this.#clusters.get(cluster) ?? {};
    const before = entries?.get(id);
    const expiresMs = this.#nowMs() + update.ttlMs;
    const after = merged(before, update, expiresMs);
    if (after === undefined) return;
    if (before === undefined && (entries?.size ?? 0) >= LIMITS.affiliates) {
      throw clusterIsFull(`${LIMITS.affiliates} affiliates`);
    }
    if (bytes - sizeOf(id, before) + sizeOf(id, after) > LIMITS.clusterBytes) {
      throw clusterIsFull(`${LIMITS.clusterBytes} bytes`);
    }
    this.#nextExpiryMs = Math.min(this.#nextExpiryMs, expiresMs);
    this.#replace(cluster, id, after);
  }

  /** Deletes an entry if it exists. */
  delete(cluster: string, id: string): void {
    if (this.#clusters.get(cluster)?.entries.has(id)) this.#replace(cluster, id, undefined);
  }

  /** Removes the data and the endpoints whose TTL has passed. */
  expire(): void {
    const nowMs = this.#nowMs();
    if (nowMs < this.#nextExpiryMs) return;
    this.#nextExpiryMs = Infinity;
    const isAlive = ({ expiresMs }: Item): boolean => {
      if (expiresMs > nowMs) this.#nextExpiryMs = Math.min(this.#nextExpiryMs, expiresMs);
      return expiresMs > nowMs;
    };
    for (const [cluster, { entries }] of this.#clusters) {
      for (const [id, entry] of entries) {
        const data = entry.data && isAlive(entry.data) ? entry.data : undefined;
        const endpoints = [...entry.endpoints].filter(([, item]) => isAlive(item));
        if (data === entry.data && endpoints.length === entry.endpoints.size) continue;
        this.#replace(cluster, id, entryOf(data, endpoints));
      }
    }
  }

  #replace(cluster: string, id: string, after: Entry | undefined): void {
    const stored = this.#clusters.get(cluster) ?? { entries: new Map<string, Entry>(), bytes: 0 };
    const before = stored.entries.get(id);
    stored.bytes += sizeOf(id, after) - sizeOf(id, before);
    if (after === undefined) stored.entries.delete(id);
    else stored.entries.set(id, after);
    if (stored.entries.size === 0) this.#clusters.delete(cluster);
    else this.#clusters.set(cluster, stored);
    if (before !== undefined && after !== undefined && hasSameContent(before, after)) return;
    // Clients skip an update without data, so lost data must be reported as a deletion.
    const hasLostData = before?.data !== undefined && after?.data === undefined;
    this.#onChange(cluster, id, after === undefined || hasLostData);
  }
}

function checkUpdate({ id, data = NO_DATA, endpoints, ttlMs }: AffiliateUpdate): void {
  const check = (name: string, value: number, least: number, most: number): void => {
    if (value >= least && value <= most) return;
    throw new CodedError(
      "invalidArgument",
      `Cannot update affiliate: ${name} must be between ${least} and ${most}: got ${value}`,
    );
  };
  check("the length of its ID", id.length, 1, LIMITS.idLength);
  check("the size of its data", data.length, 0, LIMITS.dataBytes);
  check("the number of endpoints", endpoints.length, 0, LIMITS.endpoints);
  for (const { length } of endpoints) {
    check("the size of an endpoint", length, 1, LIMITS.endpointBytes);
  }
  check("the TTL in milliseconds", ttlMs, 1, LIMITS.ttlMs);
}

function clusterIsFull(limit: string): CodedError {
  return new CodedError(
    "resourceExhausted",
    `Cannot update affiliate: the cluster has reached its limit of ${limit}`,
  );
}

/** Copies the bytes of the update, which are views of a whole request. */
function merged(
  before: Entry | undefined,
  update: AffiliateUpdate,
  expiresMs: number,
): Entry | undefined {
  const all = new Map(before?.endpoints);
  for (const bytes of update.endpoints) {
    const key = bytes.toBase64();
    // Several nodes can report one endpoint, and the longest TTL counts.
    const untilMs = Math.max(expiresMs, all.get(key)?.expiresMs ?? expiresMs);
    all.set(key, { bytes: bytes.slice(), expiresMs: untilMs });
  }
  // Refusing the update would block a node whose addresses have changed, until the old ones expire.
  const endpoints = all.size <= LIMITS.endpoints
    ? [...all]
    : [...all].sort(([, a], [, b]) => a.expiresMs - b.expiresMs).slice(-LIMITS.endpoints);
  const data = update.data?.length ? { bytes: update.data.slice(), expiresMs } : before?.data;
  return entryOf(data, endpoints);
}

function entryOf(data: Item | undefined, endpoints: [string, Item][]): Entry | undefined {
  return data === undefined && endpoints.length === 0
    ? undefined
    : { data, endpoints: new Map(endpoints) };
}

function hasSameContent(a: Entry, b: Entry): boolean {
  return isSameBytes(a.data?.bytes ?? NO_DATA, b.data?.bytes ?? NO_DATA) &&
    a.endpoints.size === b.endpoints.size &&
    a.endpoints.keys().every((key) => b.endpoints.has(key));
}

/** An upper bound of the entry's size in a protobuf message. */
function sizeOf(id: string, entry: Entry | undefined): number {
  if (entry === undefined) return 0;
  const endpoints = entry.endpoints.values().reduce((sum, { bytes }) => sum + bytes.length + 2, 0);
  return 12 + 3 * id.length + (entry.data?.bytes.length ?? 0) + endpoints;
}

function affiliateOf(id: string, { data, endpoints }: Entry): Affiliate {
  return {
    id,
    data: data?.bytes ?? NO_DATA,
    endpoints: Array.from(endpoints.values(), ({ bytes }) => bytes),
  };
}
