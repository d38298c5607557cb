// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the state for an explanation, and reports changes to the resources that were read. @module */

import type { Kind, Metadata } from "../../cosi/resource.ts";
import type { StateCore } from "../../cosi/state/core.ts";
import { longLoops } from "../../cosi/state/slices.ts";
import { listResources, selectionOf } from "../../cosi/typed.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import type { ExplainReader } from "../../resources/explain/walk.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { Controller } from "../../resources/system/controller.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../resources/system/controller_wait.ts";
import { listen } from "./subscription.ts";
import type { FilteredView } from "./filtered_view.ts";

/** The reader of one pass. */
export interface WatchedReader extends Omit<ExplainReader, "findMachine"> {
  /** Whether the pass has used up its read limit, after which it finds no more dependents. */
  isSpent(): boolean;
}

/** The read limit of a pass: about a thousand machines with all their derived resources. */
const MAX_READS = 50_000;

/**
 * Returns a function that starts a pass. `wake` is called when a resource changes whose ID the last
 * pass read.
 */
export function watchReads(
  state: StateCore,
  signal: AbortSignal,
  wake: () => void,
): (filteredView: FilteredView) => Promise<WatchedReader> {
  // Watch only the few declared kinds, because a query may name any number of other kinds.
  const unwatched = new Map<string, Kind>(CATALOGUE.map((kind) => [kind.type, kind]));
  const ids = new Set<string>();
  const labels = new Set([LABEL_ITEM_ID]);
  const concerns = (metadata: Metadata): boolean =>
    ids.has(metadata.id) ||
    labels.values().some((label) => ids.has(metadata.labels[label] ?? "\0"));
  const note = async ({ type }: Kind, id: string): Promise<void> => {
    ids.add(id);
    const kind = unwatched.get(type);
    if (kind !== undefined && unwatched.delete(type)) {
      listen(
        await state.openKindWatch(kind, { signal }),
        ({ resource }) => concerns(resource.metadata) && wake(),
      );
    }
    await longLoops.pause();
    signal.throwIfAborted();
  };
  return async (filteredView) => {
    ids.clear();
    await note(ControllerWait, "");
    let looks = 0;
    const visible = (kind: Kind, by: Record<string, string>) =>
      state.snapshot(kind, selectionOf(by)).filter(({ metadata }) => filteredView.has(metadata));
    return {
      controllers: new Map(
        listResources(state, Controller).map(({ metadata, spec }) => [metadata.id, spec]),
      ),
      isSpent: () => looks >= MAX_READS,
      async look(ref) {
        looks++;
        await note(ref, ref.id);
        return filteredView.look(ref);
      },
      async labelled(kind, label, value) {
        // Skip mirrored Talos resources: they are many, change often, and no controller waits on
        // them.
        if (kind.namespace === TALOS_CACHE_NAMESPACE || looks >= MAX_READS) return [];
        labels.add(label);
        await note(kind, value);
        return visible(kind, { [label]: value }).map(({ metadata }) => metadata.id);
      },
      waitsAt: (type, id) =>
        visible(ControllerWait, { [LABEL_ITEM_ID]: id })
          .map((raw) => raw.decode(ControllerWait.schema)).filter(({ itemType }) =>
            itemType === type
          ),
      waitsOf: (controller) =>
        state.snapshot(ControllerWait).values()
          .filter(({ metadata }) =>
            metadata.id.startsWith(`${controller}/`) && filteredView.has(metadata)
          )
          .take(100).map((raw) => raw.decode(ControllerWait.schema)).toArray(),
    };
  };
}
