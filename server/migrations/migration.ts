// SPDX-License-Identifier: AGPL-3.0-or-later

/** The interface of a migration step, and the write that most steps need. @module */

import type { Awaitable } from "../../lib/base/awaitable.ts";
import type { Metadata, Resource, ResourceType } from "../../lib/cosi/resource.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import { type Content, decoded, draftOf, hasContent } from "../../lib/cosi/typed.ts";

/**
 * Converts data of an earlier release. A step recognizes old data by its shape, and removes that
 * shape with its last write, so it can be interrupted and repeated.
 */
export interface Migration {
  readonly name: string;
  /** Returns the number of converted resources. */
  run(state: StateCore): Promise<number>;
}

/** The number of concurrent writes, which share a transaction. */
const BATCH = 256;

/**
 * Replaces the content of each resource for which `convert` returns a different one, and counts
 * them. Versions and times stay, because controllers treat a new version as a change to act on.
 *
 * @param mayBeOld Spares every start the decoding of the other resources.
 */
export async function rewrite<T extends ResourceType>(
  state: StateCore,
  type: T,
  convert: (resource: Resource<T>) => Awaitable<Content<T> | undefined>,
  mayBeOld: (metadata: Metadata) => boolean = () => true,
): Promise<number> {
  const stored = state.snapshot(type).filter(({ metadata }) => mayBeOld(metadata));
  let count = 0;
  while (stored.length > 0) {
    const results = await Promise.allSettled(
      stored.splice(0, BATCH).map(async (raw) => {
        const { metadata } = raw;
        try {
          const content = await convert(decoded(type, raw));
          const draft = content && draftOf(type, metadata, content);
          if (draft === undefined || hasContent(type, raw, draft)) return;
          await state.update(draft, { owner: metadata.owner, keepsVersion: true });
          count++;
        } catch (cause) {
          throw new Error(`Cannot convert ${type.display.displayType} "${metadata.id}"`, { cause });
        }
      }),
    );
    for (const result of results) if (result.status === "rejected") throw result.reason;
  }
  return count;
}
