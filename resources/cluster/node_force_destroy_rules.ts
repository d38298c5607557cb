// SPDX-License-Identifier: AGPL-3.0-or-later

import type { NodeForceDestroyRequestSpecSchema } from "../../proto/gen/omni/specs_pb.ts";
import { defineRules, requireMachineId, type Rule } from "../rules.ts";
import { ClusterMachine } from "./cluster_machine.ts";
import { NodeForceDestroyRequest } from "./machine_set.ts";

const checkInCluster: Rule<typeof NodeForceDestroyRequestSpecSchema> = (
  { verb, metadata },
  refuse,
  context,
) => {
  if (verb !== "create" || context.find(ClusterMachine, metadata.id) !== undefined) return;
  refuse("metadata.id", "must be the UUID of a machine in a cluster", metadata.id);
};

/** Validates that a NodeForceDestroyRequest names a machine that is in a cluster. */
export const nodeForceDestroyRequestRules = defineRules({
  type: NodeForceDestroyRequest,
  form: [requireMachineId()],
  meaning: [checkInCluster],
});
