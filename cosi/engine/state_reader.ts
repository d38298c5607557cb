// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Gives a controller read access to its declared input types only, and counts the reads.
 *
 * @module
 */

import { andThen } from "../../base/awaitable.ts";
import type { Reader } from "../reader.ts";
import { type Kind, refOf, type ResourceType } from "../resource.ts";
import { notFound } from "../state/rules.ts";
import type { State } from "../state/state.ts";
import { decoded, findRaw, type StateView } from "../typed.ts";
import { BrokenInvariant } from "./failures.ts";
import { listRaw, type ReadRecorder } from "./read_set.ts";

/** The options of {@linkcode createReader}. */
export interface ReaderOptions {
  readonly state: State;
  readonly controller: string;
  readonly types: readonly ResourceType[];
  readonly onRead: () => void;
}

/** Makes the reader of a controller. */
export function createReader(options: ReaderOptions): Reader<ResourceType> {
  return createReaderFactory(options)();
}

/** Makes a reader for one reconcile, which reports its reads to the recorder. */
export type ReaderFactory = (recorder?: ReadRecorder) => Reader<ResourceType>;

/** Makes the reader factory of a controller. */
export function createReaderFactory(options: ReaderOptions): ReaderFactory {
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
  const readerOf: ReaderFactory = (recorder) => {
    const checkUntracked = (type: Kind): void => {
      check(type);
      recorder?.invalidate();
    };
    // Errors are returned as rejected promises, never thrown, because other reads may be in
    // progress.
    const find: Reader<ResourceType>["find"] = (type, id) => {
      try {
        check(type);
        return andThen(findRaw(state, refOf(type, id)), (raw) => {
          const read = recorder?.add(type, id, raw);
          return raw && (read?.decode(type, raw) ?? decoded(type, raw));
        });
      } catch (error) {
        return Promise.reject(error);
      }
    };
    return {
      find,
      get: async (type, id) => await find(type, id) ?? Promise.reject(notFound(refOf(type, id))),
      list: (type, query = {}) => {
        try {
          check(type);
          return andThen(listRaw(state, type, query), (all) => {
            const read = recorder?.add(type, query, all);
            return all.map((raw) => read?.decode(type, raw) ?? decoded(type, raw));
          });
        } catch (error) {
          return Promise.reject(error);
        }
      },
      ...recorder && {
        compute: (fields, read) => recorder.compute(fields, read.bind(undefined, plain)),
      },
      ...view.peek && view.snapshot && {
        view: {
          peek: (ref) => (checkUntracked(ref), view.peek?.(ref)),
          snapshot: (kind, only) => (checkUntracked(kind), view.snapshot?.(kind, only) ?? []),
        },
      },
    };
  };
  const plain = readerOf();
  return (recorder) => recorder === undefined ? plain : readerOf(recorder);
}
