// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives a controller read access to its declared input types only, and counts the reads.
 *
 * @module
 */

import { andThen } from "../../base/awaitable.ts";
import type { Reader } from "../reader.ts";
import { type Kind, refOf, type ResourceType } from "../resource.ts";
import { onlyEquality } from "../state/selection.ts";
import type { State } from "../state/state.ts";
import { decoded, findResource, selectionOf, type StateView } from "../typed.ts";
import { BrokenInvariant } from "./failures.ts";

/** The options of {@linkcode createReader}. */
export interface ReaderOptions {
  readonly state: State;
  readonly controller: string;
  readonly types: readonly ResourceType[];
  readonly onRead: () => void;
  readonly clock?: Reader<ResourceType>["clock"];
}

/** Makes the reader of a controller. */
export function createReader(options: ReaderOptions): Reader<ResourceType> {
  const { state, controller, types, onRead } = options;
  const declared = new Set(types.map((type) => `${type.namespace}/${type.type}`));
  const known = new Set<Kind>(types);
  const view: State & Partial<StateView> = state;
  const check = (type: Kind): void => {
    onRead();
    if (known.has(type) || declared.has(`${type.namespace}/${type.type}`)) return;
    throw new BrokenInvariant(
      `Cannot read "${type.type}": controller "${controller}" does not declare it as an input`,
    );
  };
  return {
    clock: options.clock,
    ...view.peek && view.snapshot && {
      view: {
        peek: (ref) => (check(ref), view.peek?.(ref)),
        snapshot: (kind, selection) => (check(kind), view.snapshot?.(kind, selection) ?? []),
      },
    },
    // Errors are returned as rejected promises, never thrown, because other reads may be in
    // progress.
    find: (type, id) => {
      try {
        check(type);
        if (view.peek === undefined) return findResource(state, type, id);
        const raw = view.peek(refOf(type, id));
        return raw && decoded(type, raw);
      } catch (error) {
        return Promise.reject(error);
      }
    },
    get: async (type, id) => {
      check(type);
      return decoded(type, await state.get(refOf(type, id)));
    },
    list: (type, { labels = {}, terms } = {}) => {
      try {
        check(type);
        const selection = selectionOf(labels, terms);
        // A query without an index scans the state in time slices.
        const found = onlyEquality(selection) && view.snapshot?.(type, selection) ||
          state.list(type, selection);
        return andThen(found, (all) => all.map((raw) => decoded(type, raw)));
      } catch (error) {
        return Promise.reject(error);
      }
    },
  };
}

/** The same reader, which also reports how many resources each call reads. */
export function countReads(
  reader: Reader<ResourceType>,
  add: (count: number) => void,
): Reader<ResourceType> {
  const { view } = reader;
  const counted = <L extends readonly unknown[]>(list: L): L => (add(list.length), list);
  return {
    clock: reader.clock,
    ...view && {
      view: {
        peek: (ref) => (add(1), view.peek(ref)),
        snapshot: (kind, selection) => counted(view.snapshot(kind, selection)),
      },
    },
    find: (type, id) => (add(1), reader.find(type, id)),
    get: (type, id) => (add(1), reader.get(type, id)),
    list: (type, query) => andThen(reader.list(type, query), counted),
  };
}
