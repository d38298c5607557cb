// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that tells whether a cluster has reached its desired state. @module */

import type { Clock } from "../../base/clock.ts";
import { CodedError } from "../../base/errors.ts";
import type { Resource } from "../../cosi/resource.ts";
import { peekResource, type StateView } from "../../cosi/typed.ts";
import {
  RolloutBlocker_Kind as Kind,
  RolloutStatusService,
} from "../../proto/gen/batuta/rollout_status_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { GitSource } from "../../resources/git_sources/git_source.ts";
import { managerOf, sourceOfManager } from "../../resources/git_sources/managed.ts";
import { implementService, type Service } from "../../rpc/grpc/service.ts";
import type { Authorizer } from "../api/authorizer.ts";
import { listBlockers, type RolloutSources } from "./blockers.ts";

/** While only the controllers are behind, a call looks again, so that one call is usually enough. */
const LOOKS = 20;
const LOOK_INTERVAL_MS = 50;

/** Creates the service. */
export function createRolloutStatusService(
  options: RolloutSources & { readonly authorizer: Authorizer; readonly clock: Clock },
): Service {
  const { state, authorizer, clock } = options;
  return implementService(RolloutStatusService, {
    async get({ cluster: id }, call) {
      authorizer.require(authorizer.principalOf(call), "Reader", id);
      for (let look = 1;; look++) {
        await clock.sleep(look === 1 ? 1 : LOOK_INTERVAL_MS);
        const cluster = peekResource(state, Cluster, id);
        if (cluster === undefined) {
          throw new CodedError("notFound", `Cluster ${JSON.stringify(id)} does not exist`);
        }
        const blockers = listBlockers(options, cluster);
        if (look < LOOKS && blockers[0]?.kind === Kind.RECONCILE) continue;
        return { blockers, activeSource: activeSourceOf(state, cluster) };
      }
    },
  });
}

function activeSourceOf(state: StateView, { metadata }: Resource<typeof Cluster>): string {
  const name = sourceOfManager(managerOf(metadata) ?? "") ?? "";
  return peekResource(state, GitSource, name)?.spec.suspended === false ? name : "";
}
