// SPDX-License-Identifier: AGPL-3.0-or-later

/** A test server with the workload service, for the cluster "one". @module */

import { putResource } from "../../../lib/cosi/typed.ts";
import { WorkloadService } from "../../../proto/gen/batuta/workloads_pb.ts";
import type { Role } from "../../../resources/auth/roles.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { startAuthTestServer } from "../../api/testing_auth_server.ts";
import type { CallerReadOptions } from "../../proxy/kubernetes/caller_reads.ts";
import { createWorkloadService } from "./service.ts";

/** Starts the server. */
export async function startWorkloadServer(planes: CallerReadOptions["planes"]) {
  const server = startAuthTestServer({
    extend: (policy, { authorizer, state }) => ({
      policy,
      services: [createWorkloadService({ state, authorizer, planes })],
    }),
  });
  await putResource(server.state, ClusterUUID, { id: "one", spec: { uuid: "u" } });
  const clientOf = async (name: string, role: Role) =>
    createClient(WorkloadService, (await server.as(name, role)).channel);
  return { ...server, clientOf };
}
