// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Lets a controller delete user-created resources when their cluster or machine set is deleted.
 *
 * @module
 */

import type { CallOptions } from "../../lib/cosi/plan.ts";
import type { Metadata, ResourceType } from "../../lib/cosi/resource.ts";

/** Marks resources for removal. */
export interface TeardownPort {
  /**
   * Skips resources that are gone or already tearing down.
   *
   * @param options `owner` is the owner of the resources; omit it for user-created resources.
   */
  tearDown(
    type: ResourceType,
    ids: readonly string[],
    options: CallOptions & { readonly owner?: string },
  ): Promise<void>;
}

/** Ends the deletion of a cluster. */
export interface ClusterTeardownPort extends TeardownPort {
  /** Removes what has only the cluster's name: its memberships and secrets. Idempotent. */
  releaseName(cluster: Metadata): Promise<void>;
}
