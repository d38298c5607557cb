// SPDX-License-Identifier: AGPL-3.0-or-later

/** `explain` for a server that does not store its waits, which would take a large part of a run's time. @module */

import { waitResource } from "../../../lib/cosi/engine/status_publisher.ts";
import { type ItemWait, WaitRegistry } from "../../../lib/cosi/engine/waits.ts";
import { decideCreate } from "../../../lib/cosi/state/rules.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata } from "../../../lib/cosi/typed.ts";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import type { Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { ControllerWait } from "../../../resources/system/controller_wait.ts";
import { createOverlay } from "../../../server/api/overlay.ts";
import { ENGINE_STATUS_TYPES } from "../../../server/start/engine_status.ts";
import { explainCluster } from "../../../server/view/explain/cluster.ts";
import { CLUSTER, type World } from "../world/world.ts";

/** The problems of the cluster, and of each resource that has a wait. */
export async function explain(
  { state, nowMs }: World,
  waits: readonly ItemWait[],
): Promise<Obstacle[]> {
  const overlay = createOverlay(state);
  const open = waits.filter((wait) => wait.state !== "declined");
  for (const wait of open) {
    const metadata = newMetadata(ControllerWait, WaitRegistry.keyOf(wait.controller, wait.id));
    const draft = draftOf(ControllerWait, metadata, waitResource(wait, ENGINE_STATUS_TYPES));
    overlay.put(decideCreate(undefined, draft, {}, timestampFromMs(nowMs)));
  }
  const waiting = open.flatMap(({ type, id }) =>
    CATALOGUE.filter((each) => each.type === type).map((each) => refOf(each, id))
  );
  // The controllers are not stored either, so their finalizers look foreign.
  return (await explainCluster(overlay, CLUSTER, nowMs, waiting)).filter(({ code }) =>
    code !== "ForeignFinalizer"
  );
}
