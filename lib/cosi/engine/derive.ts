// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a transform or an effect: a controller with one item for each primary resource. @module */

import { selectionOf } from "../typed.ts";
import { Item, type ItemOptions } from "./item.ts";
import { itemOf } from "./triggers.ts";
import { idsOf, type Work } from "./work.ts";

/** Creates the reconcile logic of a transform or an effect. */
export function createTransformWork(options: ItemOptions): Work {
  const item = new Item(options);
  const { state, controller: { name, primary, output } } = options;
  return {
    reconcile: (id, signal) => item.reconcile(id, signal),
    allIds: async () => {
      const ids = new Set(idsOf(await state.list(primary)));
      // The primary of an output may have been deleted while the server was down.
      for (const stored of await state.list(output.type)) {
        const id = itemOf(output.primaryLabel, name, stored);
        if (id !== undefined) ids.add(id);
      }
      return ids;
    },
    labelledIds: async (label, value) =>
      idsOf(await state.list(primary, selectionOf({ [label]: value }))),
  };
}
