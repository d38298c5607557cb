// SPDX-License-Identifier: AGPL-3.0-or-later

/** The problems that last on a cluster machine, and the sample of a filling `/var`. @module */

import { defineResource } from "../../lib/cosi/resource.ts";
import {
  MachineProblemsSpecSchema,
  MachineVarUsageSpecSchema,
} from "../../proto/gen/batuta/incident_pb.ts";
import { OF_MACHINE } from "../permissions.ts";

/**
 * The lasting problems of a cluster machine that has any; the ID is the machine's UUID. They only
 * inform people: no guard, rollout or repair reads them.
 */
export const MachineProblems = defineResource({
  type: "MachineProblems.batuta.altlinux.org",
  namespace: "default",
  schema: MachineProblemsSpecSchema,
  writer: "controller",
  permissions: OF_MACHINE,
  access: "readOnly",
});

/** How full `/var` is on a cluster machine that has passed the warning level; the ID is its UUID. */
export const MachineVarUsage = defineResource({
  type: "MachineVarUsages.batuta.altlinux.org",
  namespace: "default",
  schema: MachineVarUsageSpecSchema,
  writer: "server/sessions/usage/var_usage.ts",
  permissions: OF_MACHINE,
  access: "readOnly",
});
