// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Computes the position in the event history at which a watch starts, from its bookmark or tail
 * option.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import { bookmarkOutOfHistory, type Epoch, resolveBookmark } from "./bookmark.ts";
import type { KindTable } from "./kind_table.ts";
import type { OwnedWatch, WatchKindOptions } from "./state.ts";

/** The inputs for computing the start position of a watch. */
export interface WatchStart {
  readonly table: KindTable;
  /** The only ID to watch. */
  readonly id: string | undefined;
  readonly options: OwnedWatch<WatchKindOptions>;
  readonly epochs: readonly Epoch[];
  /** The revision of the state. */
  readonly revision: number;
}

/**
 * The start position of a watch with a tail or a bookmark; `undefined` for other watches.
 *
 * Throws `invalidArgument` for mutually exclusive options, and `failedPrecondition` if the watch
 * cannot resume from the bookmark without a gap.
 */
export function startPosition(start: WatchStart): number | undefined {
  const { table: { history, ephemeral }, id, options } = start;
  const { tailEvents = 0, startFromBookmark, bootstrapContents } = options;
  const hasTail = tailEvents > 0;
  if (bootstrapContents && (hasTail || startFromBookmark !== undefined)) {
    throw refused("bootstrap contents cannot be combined with tail events or a bookmark");
  }
  if (startFromBookmark !== undefined) {
    if (hasTail) throw refused("tail events cannot be combined with a bookmark");
    const revision = resolveBookmark(startFromBookmark, start.epochs, !ephemeral);
    const position = history.positionAfter(revision);
    if (position === undefined || revision > start.revision) throw bookmarkOutOfHistory();
    return position;
  }
  if (!hasTail) return undefined;
  if (id === undefined) return Math.max(history.first, history.head - tailEvents);
  let position = history.head;
  for (let left = tailEvents; left > 0 && position > history.first;) {
    position--;
    if (history.at(position)?.resource.metadata.id === id) left--;
  }
  return position;
}

function refused(reason: string): CodedError {
  return new CodedError("invalidArgument", `Cannot watch: ${reason}`);
}
