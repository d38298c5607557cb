// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the records of many workloads compressed, which keeps the status within etcd's limit. A drain
 * changes few of them, and those are stored beside the compressed ones until they are many too.
 *
 * @module
 */

import { hash } from "node:crypto";
import { zstdCompressSync, zstdDecompressSync } from "node:zlib";
import { create, equals, fromBinary, toBinary } from "@bufbuild/protobuf";
import { LRUCache } from "lru-cache";
import {
  type RolloutWorkloads,
  RolloutWorkloadsSchema as Schema,
  type TrackedWorkload,
  TrackedWorkloadSchema,
} from "../../../proto/gen/batuta/drain_pb.ts";

/** The records of workloads by name. */
export type Records = ReadonlyMap<string, TrackedWorkload>;

const MAX_UNPACKED = 200;

/** Each write of the status copies the bytes. Their records live only as long as one copy does. */
const BY_HASH = new LRUCache<string, WeakRef<Records>>({ max: 256 });
const BY_BYTES = new WeakMap<Uint8Array, Records>();

function byName(records: readonly TrackedWorkload[]): Map<string, TrackedWorkload> {
  return new Map(records.map((record) => [record.name, record]));
}

function decode(bytes: Uint8Array | undefined, known?: Records): Records {
  return !bytes?.length ? new Map() : BY_BYTES.getOrInsertComputed(bytes, () => {
    const key = hash("sha256", bytes);
    const records = known ?? BY_HASH.get(key)?.deref() ??
      byName(fromBinary(Schema, zstdDecompressSync(bytes)).workloads);
    BY_HASH.set(key, new WeakRef(records));
    return records;
  });
}

/** All records of a rollout. */
export function unpack(rollout: RolloutWorkloads | undefined): Map<string, TrackedWorkload> {
  const records = new Map(decode(rollout?.packedWorkloads));
  for (const record of rollout?.workloads ?? []) records.set(record.name, record);
  return records;
}

/** The stored form of records. One with a failure is always among `workloads`. */
export function pack(
  records: Records,
  { packedWorkloads = new Uint8Array() }: Partial<RolloutWorkloads> = {},
): Pick<RolloutWorkloads, "workloads" | "packedWorkloads"> {
  const [all, packed] = [[...records.values()], decode(packedWorkloads)];
  const changed = all.filter((record) => {
    const old = packed.get(record.name);
    return record.failure || !old || !equals(TrackedWorkloadSchema, old, record);
  });
  if (changed.length <= MAX_UNPACKED && packed.keys().every((name) => records.has(name))) {
    return { workloads: changed, packedWorkloads };
  }
  const bytes = zstdCompressSync(toBinary(Schema, create(Schema, { workloads: all })));
  decode(bytes, new Map(records));
  return { workloads: all.filter(({ failure }) => failure), packedWorkloads: bytes };
}
