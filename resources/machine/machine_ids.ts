// SPDX-License-Identifier: AGPL-3.0-or-later

/** Tells which IDs are the UUIDs of machines. @module */

import type { Kind } from "../../lib/cosi/resource.ts";

const OF_MACHINES = new RegExp(
  "^(?:Links|Machines|Machine(?:Status|SetNode|Label|Install|PendingUpdate|Readmission|Revocation|Upgrade|Extension|ConfigGen)\\w+|" +
    "ClusterMachine(?!Request)\\w+|Node(?:UniqueToken|ForceDestroy)\\w+|TalosSession\\w+|" +
    "SchematicConfigurations|GRPCTunnelConfigs|KernelArgs\\w*|InfraMachine(?:s|Configs))\\.(?:omni\\.sidero\\.dev|batuta\\.altlinux\\.org)$",
);

/** Whether the IDs of a type are the UUIDs of machines. */
export function hasMachineIds({ type }: Pick<Kind, "type">): boolean {
  return OF_MACHINES.test(type);
}
