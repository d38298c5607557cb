// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Encodes machine rows as a column-oriented FleetBatch. It writes bytes directly, because a tab can
 * receive 300,000 values.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import {
  BYTES,
  utf8Size,
  varintSize,
  writeFieldHead,
  writeUtf8,
  writeVarint,
} from "../../../lib/cosi/state/proto_bytes.ts";
import { FleetBatchSchema, UpdateSchema } from "../../../proto/gen/batuta/view_pb.ts";
import { LABEL_INFRA_PROVIDER_ID, LABEL_MACHINE_ADDRESS } from "../../../resources/labels.ts";
import type { Row } from "./row.ts";

type Columns<T> = { readonly [Name in keyof typeof FleetBatchSchema.field]?: readonly T[] };

/** Encodes an Update message without its subscription key. */
export function encodeBatch(rows: readonly Row[], removed: readonly string[]): Uint8Array {
  const strings = [""];
  const indexIn = (known: Map<string, number>, text: string, key?: string): number => {
    let index = known.get(text);
    if (index === undefined) {
      known.set(text, index = strings.push(key === undefined ? text : `${key}=${text}`) - 1);
    }
    return index;
  };
  const plain = new Map([["", 0]]);
  const texts = (of: (row: Row) => string): number[] => rows.map((row) => indexIn(plain, of(row)));
  const byKey = new Map<string, Map<string, number>>();
  const labels: number[] = [];
  // Neighboring rows have mostly equal labels, so most of them need no lookup.
  const previous: { key: string; value: string; index: number }[] = [];
  const labelCounts = rows.map(({ metadata: { labels: own } }) => {
    let count = 0;
    for (const key in own) {
      // Skip the address label: it is unique per machine, so it cannot be deduplicated.
      if (key === LABEL_MACHINE_ADDRESS) continue;
      const value = own[key] ?? "";
      let label = previous[count];
      if (label?.key !== key || label.value !== value) {
        let values = byKey.get(key);
        if (values === undefined) byKey.set(key, values = new Map());
        label = previous[count] = { key, value, index: indexIn(values, value, key) };
      }
      labels.push(label.index);
      count++;
    }
    return count;
  });
  return encodeColumns({
    cluster: texts((row) => row.cluster),
    set: texts((row) => row.set),
    state: rows.map((row) => row.state),
    flags: rows.map((row) => row.flags),
    talos: texts((row) => row.talos),
    reason: texts((row) => row.reason),
    since: rows.map((row) => Math.max(0, Math.floor(row.sinceMs / 1000))),
    stage: texts((row) => row.stage),
    provider: texts((row) => row.metadata.labels[LABEL_INFRA_PROVIDER_ID] ?? ""),
    unavailable: texts((row) => row.unavailable ?? ""),
    targetTalos: texts((row) => row.targetTalos ?? ""),
    labels,
    labelCounts,
  }, {
    ids: rows.map((row) => row.metadata.id),
    names: rows.map((row) => row.name),
    addresses: rows.map((row) => row.addresses),
    serials: rows.map((row) => row.serial),
    removed,
    strings,
  });
}

/** The maximum size of a tag, a length or a number. */
const VARINT_BYTES = 5;

function encodeColumns(numbers: Columns<number>, texts: Columns<string>): Uint8Array {
  let most = 0;
  for (const column of Object.values(numbers)) most += (column.length + 2) * VARINT_BYTES;
  for (const column of Object.values(texts)) {
    for (const text of column) most += 2 * VARINT_BYTES + 3 * text.length;
  }
  const bytes = Buffer.allocUnsafe(1 + VARINT_BYTES + most);
  const start = 1 + VARINT_BYTES;
  let at = start;
  for (const { localName, number } of FleetBatchSchema.fields) {
    const name = localName as keyof typeof numbers;
    at = writeTexts(bytes, at, number, texts[name] ?? []);
    at = writeNumbers(bytes, at, number, numbers[name] ?? []);
  }
  const head = start - 1 - varintSize(at - start);
  writeFieldHead(bytes, head, UpdateSchema.field.fleet.number, at - start);
  return bytes.subarray(head, at);
}

function writeTexts(
  bytes: Uint8Array,
  at: number,
  field: number,
  texts: readonly string[],
): number {
  for (const text of texts) {
    at = writeVarint(bytes, at, field << 3 | BYTES);
    at = writeUtf8(bytes, writeVarint(bytes, at, utf8Size(text)), text);
  }
  return at;
}

function writeNumbers(
  bytes: Uint8Array,
  at: number,
  field: number,
  values: readonly number[],
): number {
  if (values.length === 0) return at;
  let size = 0;
  for (const value of values) size += varintSize(value);
  at = writeVarint(bytes, writeVarint(bytes, at, field << 3 | BYTES), size);
  for (const value of values) at = writeVarint(bytes, at, value);
  return at;
}
