// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the shares of clusters and of providers have in common. @module */

import type { CodedError } from "../../base/errors.ts";
import type { Metadata } from "../../cosi/resource.ts";
import type { ResourceDraft } from "../../cosi/state/state.ts";
import type { Rights } from "../../resources/rights.ts";

/** What a share is asked for. */
export interface Asked {
  readonly rights: Rights;
  readonly isWrite: boolean;
  /** To be read after "Cannot". */
  readonly action: string;
}

/** The resources of a kind that are somebody's who may not have all of them. */
export interface Share {
  /** Changes when the rights do that make the share. */
  readonly basis: string;
  /** False where the ID alone says no: whether such a resource exists is not told. */
  mayName(id: string): boolean;
  has(metadata: Metadata): boolean;
  /** For a resource outside; it does not tell whose that is. */
  refusal(id: string): CodedError;
  /** How a change to a resource inside would reach outside. A removal has no draft. */
  objectionTo(
    stored: ResourceDraft | undefined,
    draft: ResourceDraft | undefined,
  ): string | undefined;
}

/** The finalizers that a write adds or takes away. */
export function changedFinalizers(
  stored: ResourceDraft | undefined,
  draft: ResourceDraft,
): string[] {
  return [
    ...new Set(stored?.metadata.finalizers).symmetricDifference(new Set(draft.metadata.finalizers)),
  ];
}
