// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets controllers delete user-created resources when the parent resource is deleted. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { ClusterTeardownPort, TeardownPort } from "../../controllers/shared/teardown_port.ts";
import { refOf } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { NodeForceDestroyRequest } from "../../resources/cluster/machine_set.ts";
import { lockIfReleased } from "../join/released_disks.ts";
import { Link } from "../../resources/link/link.ts";
import { rememberIfDetached } from "../machine_services/netboot/detached.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { recordDeletion } from "../orphans/cleanup.ts";

/** Marks resources of users for removal, on behalf of controllers. */
export function createTeardownPort(state: State): TeardownPort {
  return {
    tearDown: async (type, ids, { owner = "" }) => {
      if (type.type === Link.type) {
        await Promise.all(ids.map((id) => rememberIfDetached(state, id)));
      }
      if (type.type === NodeForceDestroyRequest.type) {
        await Promise.all(ids.map((id) => lockIfReleased(state, id)));
      }
      await Promise.all(
        ids.map((id) => unlessGone(state.teardown(refOf(type, id), { owner }))),
      );
    },
  };
}

/** Also removes the memberships and secrets of a deleted cluster. */
export function createClusterTeardownPort(state: State & StateView): ClusterTeardownPort {
  return {
    ...createTeardownPort(state),
    releaseName: (cluster) => recordDeletion(state, cluster, Date.now()),
  };
}

/** Ignores a resource that is already deleted. */
async function unlessGone(work: Promise<unknown>): Promise<void> {
  try {
    await work;
  } catch (error) {
    if (codeOf(error) !== "notFound") throw error;
  }
}
