// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * A view of the state with uncommitted in-memory changes on top, for dry runs and previews.
 *
 * @module
 */

import type { Kind, Ref } from "../../lib/cosi/resource.ts";
import type { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { compileSelection } from "../../lib/cosi/state/selection.ts";
import type { StateView } from "../../lib/cosi/typed.ts";

/** A state view with changes on top. Reads of unchanged resources go to the underlying state. */
export interface Overlay extends StateView {
  put(resource: RawResource): void;
  remove(ref: Ref): void;
}

/** The changed resources of one kind by ID; `undefined` stands for a deleted resource. */
type Changes = Map<string, RawResource | undefined>;

/** Creates an overlay without changes. */
export function createOverlay(state: StateView): Overlay {
  const namespaces = new Map<string, Map<string, Changes>>();
  const changesOf = ({ namespace, type }: Kind): Changes => {
    let types = namespaces.get(namespace);
    if (types === undefined) namespaces.set(namespace, types = new Map());
    let changes = types.get(type);
    if (changes === undefined) types.set(type, changes = new Map());
    return changes;
  };
  return {
    put: (resource) => void changesOf(resource.metadata).set(resource.metadata.id, resource),
    remove: (ref) => void changesOf(ref).set(ref.id, undefined),
    peek(ref) {
      const changes = changesOf(ref);
      return changes.has(ref.id) ? changes.get(ref.id) : state.peek(ref);
    },
    snapshot(kind, selection = {}) {
      const [changes, stored] = [changesOf(kind), state.snapshot(kind, selection)];
      if (changes.size === 0) return stored;
      const matches = compileSelection(selection);
      const all = stored.filter(({ metadata }) => !changes.has(metadata.id));
      for (const each of changes.values()) if (each && matches?.(each) !== false) all.push(each);
      return all.sort((a, b) => a.metadata.id < b.metadata.id ? -1 : 1);
    },
  };
}
