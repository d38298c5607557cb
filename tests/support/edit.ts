// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Updates a resource as a user would, while controllers add their finalizers concurrently.
 *
 * @module
 */

import { codeOf } from "../../lib/base/errors.ts";
import { refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { type Content, decoded, draftOf } from "../../lib/cosi/typed.ts";

/** Replaces the named fields of the spec, and all annotations where some are given. */
export async function edit<T extends ResourceType>(
  state: State,
  type: T,
  id: string,
  change: Partial<Content<T>>,
): Promise<void> {
  for (let attempt = 1;; attempt++) {
    const { metadata, spec: { $typeName: _, ...before } } = decoded(
      type,
      await state.get(refOf(type, id)),
    );
    const { labels, annotations } = metadata;
    const spec = { ...before, ...change.spec } as unknown as Content<T>["spec"];
    try {
      return void await state.update(
        draftOf(type, metadata, { labels, annotations, ...change, spec }),
      );
    } catch (error) {
      if (codeOf(error) !== "conflict" || attempt === 20) throw error;
    }
  }
}
