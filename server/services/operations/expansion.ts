// SPDX-License-Identifier: AGPL-3.0-or-later

/** The result of translating an operation into the changes of a change set. @module */

import type { Ref } from "../../../lib/cosi/resource.ts";
import type { Change, Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import type { Risk } from "../../../proto/gen/batuta/risk_pb.ts";
import type { WipeConsent } from "../../../resources/cluster/wipe_consent.ts";

/** The changes of an operation, and what their plan cannot know. */
export interface Expansion {
  readonly changes: readonly Change[];
  /** Further effects. One without a weight is a warning. */
  readonly notes?: readonly {
    readonly ref: Ref;
    readonly text: string;
    readonly weight?: Weight;
  }[];
  /** Valid changes are written whatever their predicted effects are. */
  readonly isForced?: boolean;
  /** What allows the wipes of the changes without a plan. */
  readonly consent?: WipeConsent;
  /** Chooses the risks that the request itself acknowledges. */
  readonly accepts?: (risks: readonly Risk[]) => Risk[];
  /** Runs once the changes are known to be valid and allowed. Throws to refuse them. */
  readonly check?: () => Promise<void>;
  /** Runs right before each write, and throws to prevent it. */
  readonly precondition?: () => void;
}

/** Joins the expansions of several targets, none of which has a check or a precondition. */
export function mergeExpansions(all: readonly Expansion[]): Expansion {
  const acceptors = all.flatMap(({ accepts }) => accepts ?? []);
  return {
    changes: all.flatMap(({ changes }) => changes),
    notes: all.flatMap(({ notes = [] }) => notes),
    isForced: all.every(({ isForced, changes }) => isForced || changes.length === 0),
    ...acceptors.length > 0 &&
      { accepts: (risks) => acceptors.flatMap((accepts) => accepts(risks)) },
  };
}
