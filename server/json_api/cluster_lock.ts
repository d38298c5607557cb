// SPDX-License-Identifier: AGPL-3.0-or-later

/** Keeps a script that writes the same Cluster again from removing a lock that it has not seen. @module */

import { CodedError, codeOf } from "../../lib/base/errors.ts";
import { type Ref, refOf } from "../../lib/cosi/resource.ts";
import { RawResource } from "../../lib/cosi/state/raw_resource.ts";
import { type Change, Operation } from "../../proto/gen/batuta/preview_pb.ts";
import { CURRENT_USER_ID, CurrentUser } from "../../resources/auth/current_user.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ANNOTATION_CLUSTER_LOCKED as LOCKED } from "../../resources/labels.ts";
import { type ApiRequest, getResource } from "./route.ts";

/** The plan reports a missing permission better. */
function findResource(request: ApiRequest, ref: Ref): Promise<RawResource | undefined> {
  return getResource(request, ref).catch((error) => {
    if (codeOf(error) === "notFound" || codeOf(error) === "permissionDenied") return undefined;
    throw error;
  });
}

/** Returns the changes. Throws if one has no version check and omits the lock of a locked Cluster. */
export async function refuseUnlock(request: ApiRequest, read: () => Change[]): Promise<Change[]> {
  // A body is parsed only for a client that is authenticated.
  await findResource(request, refOf(CurrentUser, CURRENT_USER_ID));
  const changes = read();
  for (const { operation, resource } of changes) {
    if (operation !== Operation.APPLY || resource.length === 0) continue;
    const { type, id, annotations } = RawResource.fromWire(resource).metadata;
    if (type !== Cluster.type || id === "" || LOCKED in annotations) continue;
    const stored = await findResource(request, refOf(Cluster, id));
    if (stored === undefined || !(LOCKED in stored.metadata.annotations)) continue;
    throw new CodedError(
      "failedPrecondition",
      `The write would unlock cluster "${id}", because it lacks the annotation ${LOCKED}: keep ` +
        "the annotation, or to unlock the cluster, set it to null with PATCH",
    );
  }
  return changes;
}
