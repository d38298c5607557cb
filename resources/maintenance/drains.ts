// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that users have drained. Each keeps a budget slot until it is uncordoned. @module */

import {
  type ClusterDisruptionsSpec,
  DisruptionPurpose,
} from "../../proto/gen/batuta/disruption_pb.ts";

/** The UUIDs of a cluster's machines that are drained, or are being drained, on request. */
export function listDrained(budget: ClusterDisruptionsSpec | undefined): string[] {
  return budget?.grants.filter(({ purpose }) => purpose === DisruptionPurpose.DRAIN)
    .map(({ machine }) => machine) ?? [];
}
