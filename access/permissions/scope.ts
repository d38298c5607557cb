// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The interface of an authorization scope: the subset of resources that a per-cluster user or an
 * infrastructure provider may access.
 *
 * @module
 */

import type { CodedError } from "../../lib/base/errors.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { TypePermissions } from "../../resources/permissions.ts";

/** The access that a scope is requested for. */
export interface ScopeRequest {
  readonly rights: TypePermissions;
  readonly isWrite: boolean;
  /** The operation as it follows "Cannot" in an error message. */
  readonly action: string;
}

/** The resources of a kind that a caller with limited permissions may access. */
export interface Scope {
  /** Changes whenever the permissions behind the scope change. */
  readonly basis: string;
  /**
   * False if the ID alone is out of scope; the caller does not learn whether the resource exists.
   */
  mayName(id: string): boolean;
  has(metadata: Metadata): boolean;
  /** The error for a resource out of scope; it does not reveal the owner. */
  refusal(id: string): CodedError;
  /** Why a change would affect resources out of scope, if it would. A removal has no draft. */
  whyForbidden(
    stored: ResourceDraft | undefined,
    draft: ResourceDraft | undefined,
  ): string | undefined;
}

/** Returns the finalizers that a write adds or removes. */
export function changedFinalizers(
  stored: ResourceDraft | undefined,
  draft: ResourceDraft,
): string[] {
  return [
    ...new Set(stored?.metadata.finalizers).symmetricDifference(new Set(draft.metadata.finalizers)),
  ];
}
