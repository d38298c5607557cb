// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Saves memory at startup: loaded resources with equal labels or finalizers share one object.
 *
 * @module
 */

import { StringTable } from "../../base/string_table.ts";
import type { RawResource } from "./raw_resource.ts";
import { sameRecord } from "./same_record.ts";
import { EMPTY_RECORD } from "./tombstone.ts";

/** Deduplicates metadata in place, so the resources must not have other readers yet. */
export async function* sharingMetadata(
  pieces: AsyncIterable<readonly RawResource[]>,
): AsyncIterable<readonly RawResource[]> {
  const known = new StringTable<object>();
  const shared = (value: object): object => {
    const text = JSON.stringify(value);
    const first = known.get(text);
    if (first === undefined) known.set(text, value);
    return first ?? value;
  };
  let last = EMPTY_RECORD;
  for await (const resources of pieces) {
    for (const resource of resources) {
      const { labels, finalizers } = resource.metadata;
      const metadata: { labels: object; finalizers: object } = resource.metadata;
      // Resources that were written together are usually loaded together, so try the last labels
      // first.
      if (labels !== EMPTY_RECORD) {
        metadata.labels = sameRecord(labels, last) ? last : shared(labels);
        last = resource.metadata.labels;
      }
      if (finalizers.length > 0) metadata.finalizers = shared(finalizers);
    }
    yield resources;
  }
}
