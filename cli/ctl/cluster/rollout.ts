// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the server whether a cluster has reached its desired state. @module */

import { create } from "@bufbuild/protobuf";
import { codeOf } from "../../../base/errors.ts";
import type { State } from "../../../cosi/state/state.ts";
import { findResource } from "../../../cosi/typed.ts";
import {
  type RolloutStatus,
  RolloutStatusSchema,
  RolloutStatusService,
} from "../../../proto/gen/batuta/rollout_status_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { type Channel, createClient } from "../../../rpc/client.ts";
import { isServerAway } from "../live_view.ts";

/** A connection to the server. */
export interface Server {
  readonly state: State;
  readonly channel: Channel;
}

const POLL_MS = 500;

/** The rollout status. A server that is away is a blocker, and an older server reports none. */
export async function readRollout(
  { state, channel }: Server,
  cluster: string,
): Promise<RolloutStatus> {
  const blocked = (message: string) => create(RolloutStatusSchema, { blockers: [{ message }] });
  try {
    // Only a server that has started answers this, so `unimplemented` below means an older one.
    await findResource(state, Cluster, cluster);
    return await createClient(RolloutStatusService, channel).get({ cluster }).catch((error) => {
      if (codeOf(error) === "unimplemented") return create(RolloutStatusSchema);
      throw error;
    });
  } catch (error) {
    if (codeOf(error) === "notFound") return blocked("the cluster does not exist");
    if (isServerAway(error)) return blocked("the server is unreachable");
    throw error;
  }
}

/** Like {@linkcode readRollout}, but repeats a recent answer with blockers, unless `isLast`. */
export function pollRollout(
  server: Server,
  cluster: string,
): (isLast?: boolean) => Promise<RolloutStatus> {
  let last: { readonly status: RolloutStatus; readonly atMs: number } | undefined;
  return async (isLast = false) => {
    if (isLast || !last?.status.blockers.length || Date.now() - last.atMs >= POLL_MS) {
      last = { status: await readRollout(server, cluster), atMs: Date.now() };
    }
    return last.status;
  };
}
