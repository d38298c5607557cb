// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Talos resource types that the server copies from each machine into its own state. @module */

import type { ResourceType } from "../../lib/cosi/resource.ts";
import * as cluster from "./cluster.ts";
import { TalosConfigHash } from "./config.ts";
import * as hardware from "./hardware.ts";
import * as network from "./network.ts";
import * as runtime from "./runtime.ts";

/**
 * All cached types, sorted by name. Their IDs are `<machine>/<ID on the machine>`.
 *
 * The machines define the same type names in other namespaces.
 */
export const CACHED_TYPES: readonly ResourceType[] = [
  network.TalosAddressSpec,
  network.TalosAddressStatus,
  hardware.TalosBlockDevice,
  runtime.TalosBootID,
  TalosConfigHash,
  runtime.TalosDiagnostic,
  hardware.TalosDiscoveredVolume,
  hardware.TalosDisk,
  cluster.TalosEtcdMember,
  runtime.TalosExtensionStatus,
  network.TalosHostnameStatus,
  cluster.TalosIdentity,
  runtime.TalosImageFactorySchematic,
  cluster.TalosInfo,
  runtime.TalosKernelCmdline,
  cluster.TalosKubePrismConfig,
  network.TalosLinkStatus,
  runtime.TalosMachineStatus,
  cluster.TalosMember,
  hardware.TalosMemoryModule,
  network.TalosNodeAddress,
  cluster.TalosNodename,
  cluster.TalosNodeStatus,
  hardware.TalosPCIDevice,
  runtime.TalosPlatformMetadata,
  hardware.TalosProcessor,
  network.TalosResolverStatus,
  network.TalosRouteStatus,
  runtime.TalosSecurityState,
  runtime.TalosService,
  hardware.TalosSystemDisk,
  hardware.TalosSystemInformation,
  runtime.TalosVersion,
  hardware.TalosVolumeStatus,
];
