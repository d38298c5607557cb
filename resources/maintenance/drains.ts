// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that users have drained. Each keeps a budget slot until it is uncordoned. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { ClusterMachineStatus } from "../cluster/cluster_machine.ts";
import {
  type ClusterDisruptionsSpec,
  DisruptionPurpose,
} from "../../proto/gen/batuta/disruption_pb.ts";
import { memberStateOf } from "../cluster/member_state.ts";

/** The UUIDs of a cluster's machines that are drained, or are being drained, on request. */
export function listDrained(budget: ClusterDisruptionsSpec | undefined): string[] {
  return budget?.grants.filter(({ purpose }) => purpose === DisruptionPurpose.DRAIN)
    .map(({ machine }) => machine) ?? [];
}

/** The subcommand of `ctl machine` that ends a member's requested drain. */
export function subcommandToEndDrain(
  member: Resource<typeof ClusterMachineStatus> | undefined,
): "uncordon" | "return-to-service" {
  return member && memberStateOf(member) === "outOfService" ? "return-to-service" : "uncordon";
}
