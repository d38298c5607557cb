// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets loaded resources share equal labels and finalizers, as those that controllers write do. @module */

import { StringTable } from "../../base/string_table.ts";
import type { RawResource } from "./raw_resource.ts";

/** Passes resources on that nobody else has seen yet. */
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
  for await (const resources of pieces) {
    for (const resource of resources) {
      const metadata: { labels: object; finalizers: object } = resource.metadata;
      metadata.labels = shared(metadata.labels);
      if (resource.metadata.finalizers.length > 0) {
        metadata.finalizers = shared(metadata.finalizers);
      }
    }
    yield resources;
  }
}
