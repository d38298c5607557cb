// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds an installed machine that needs another join URL before its disks are encrypted. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type { Cluster } from "../../../resources/cluster/cluster.ts";
import { joinsInPlaintext } from "../../../resources/link/join_transport.ts";
import type { MachineStatus } from "../../../resources/machine/machine.ts";
import { systemDiskOf } from "../../config/install/installation_plan.ts";

/**
 * Whether the machine is upgraded in maintenance mode to get the join URL without TLS. That happens
 * once, also if the boot loader keeps the old URL.
 *
 * @param schematic The ID of the schematic that the cluster wants on the machine.
 */
export function needsPlaintextImage(
  status: Resource<typeof MachineStatus> | undefined,
  cluster: Resource<typeof Cluster> | undefined,
  schematic: string,
): boolean {
  if (!cluster?.spec.features?.diskEncryption || !joinsInPlaintext(cluster)) return false;
  if (status?.spec.schematic === undefined || !systemDiskOf(status)) return false;
  return schematic !== "" && schematic !== status.spec.schematic.fullId &&
    !status.spec.kernelCmdline.includes("siderolink.api=grpc://");
}
