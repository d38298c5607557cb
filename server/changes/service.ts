// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service for change sets. @module */

import {
  type ApplyChangesReply,
  ChangeSetService,
  type RunRequest,
} from "../../proto/gen/batuta/change_set_pb.ts";
import { implementStrictService, type Service } from "../../lib/rpc/grpc/service.ts";
import { type Requester, requesterOf } from "../view/preview/trial.ts";
import type { ChangeSets } from "./change_sets.ts";
import { parseAcceptedWorkloads } from "../../resources/cluster/workload_names.ts";
import { MAX_CHANGES } from "../../controllers/shared/change_port.ts";

/** Creates the service. */
export function createChangeSetService(
  changeSets: ChangeSets,
  run: (request: RunRequest, requester: Requester) => Promise<ApplyChangesReply>,
): Service {
  return implementStrictService(ChangeSetService, {
    plan: ({ changes, now, acceptDowntime }, call) =>
      changeSets.plan(changes, {
        ...requesterOf(call),
        isDryRun: true,
        isUrgent: now,
        acceptedWorkloads: parseAcceptedWorkloads(acceptDowntime),
      }),
    owners: ({ changes, comparesFiles }, call) => ({
      warnings: changeSets.owners(changes, requesterOf(call), comparesFiles),
    }),
    apply: ({ changes, force, fingerprint }, call) =>
      changeSets.apply(changes, requesterOf(call), { force, fingerprint }),
    run: (request, call) => {
      const { operation, dryRun, now } = request;
      const { acceptDowntime } = operation.case === "rollout" ? operation.value : request;
      const acceptedWorkloads = parseAcceptedWorkloads(acceptDowntime);
      return run(request, {
        ...requesterOf(call),
        isDryRun: dryRun,
        isUrgent: now,
        acceptedWorkloads,
      });
    },
  }, { maxItems: { plan: MAX_CHANGES, apply: MAX_CHANGES } });
}
