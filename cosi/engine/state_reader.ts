// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads of controllers: counted, and limited to what was declared.
 *
 * @module
 */

import type { Reader } from "../reader.ts";
import { refOf, type ResourceType } from "../resource.ts";
import type { State } from "../state/state.ts";
import { decoded, findResource, findResources, selectionOf } from "../typed.ts";
import { BrokenInvariant } from "./failures.ts";

/** What {@linkcode createReader} needs. */
export interface ReaderOptions {
  readonly state: State;
  readonly controller: string;
  readonly types: readonly ResourceType[];
  readonly onRead: () => void;
}

/** Makes the reader of a controller. */
export function createReader(options: ReaderOptions): Reader<ResourceType> {
  const { state, controller, types, onRead } = options;
  const declared = new Set(types.map((type) => `${type.namespace}/${type.type}`));
  const check = (type: ResourceType): void => {
    onRead();
    if (declared.has(`${type.namespace}/${type.type}`)) return;
    throw new BrokenInvariant(
      `Cannot read "${type.type}": controller "${controller}" does not declare it as an input`,
    );
  };
  return {
    find: async (type, id) => {
      check(type);
      return await findResource(state, type, id);
    },
    get: async (type, id) => {
      check(type);
      return decoded(type, await state.get(refOf(type, id)));
    },
    list: async (type, { labels = {}, terms } = {}) => {
      check(type);
      return await findResources(state, type, selectionOf(labels, terms));
    },
  };
}
