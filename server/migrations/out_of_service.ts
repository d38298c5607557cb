// SPDX-License-Identifier: AGPL-3.0-or-later

import { create } from "@bufbuild/protobuf";
import { listResources } from "../../lib/cosi/typed.ts";
import { OutOfServiceStatusSchema } from "../../proto/gen/batuta/controller_state_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { outOfServiceOf } from "../../resources/maintenance/out_of_service.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Shows in its status that a member is out of service, before auto-repair reads a status of 0.5.0. */
export const outOfServiceStatuses: Migration = {
  name: "machines out of service",
  run: (state) => {
    const requests = listResources(state, DisruptionRequest).filter(outOfServiceOf);
    const ids = new Set(requests.map(({ metadata }) => metadata.id));
    return rewrite(state, ClusterMachineStatus, ({ spec }) => {
      const { outOfService = create(OutOfServiceStatusSchema) } = spec;
      return { spec: { ...spec, outOfService } };
    }, ({ id }) => ids.has(id));
  },
};
