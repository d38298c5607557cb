// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos resource kinds that are copied from machines, their namespaces, and when each is read.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { PCIDeviceSpecSchema } from "../../proto/gen/talos/resource/hardware_pb.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { TalosInfo, TalosMember } from "../../resources/talos_cache/cluster.ts";
import * as hardware from "../../resources/talos_cache/hardware.ts";
import { TalosResolverStatus } from "../../resources/talos_cache/network.ts";
import * as runtime from "../../resources/talos_cache/runtime.ts";
import type { CachedKind, CachedResource } from "../../talos/reflector.ts";

/** Namespaces on a machine by the group in the type's name; fixed by Talos. */
const NAMESPACE_OF_GROUP: Readonly<Record<string, string>> = {
  "net.talos.dev": "network",
  "hardware.talos.dev": "hardware",
  "cluster.talos.dev": "cluster",
  "kubernetes.talos.dev": "k8s",
  "etcd.talos.dev": "etcd",
  "config.talos.dev": "config",
  "perf.talos.dev": "perf",
};

/** All kinds that can be copied. */
export const CACHED_KINDS: readonly CachedKind[] = CACHED_TYPES.map(({ type }) => ({
  type,
  namespace: NAMESPACE_OF_GROUP[type.slice(type.indexOf(".") + 1)] ?? "runtime",
}));

/** Talos reads these from the firmware and its image, once per boot. */
const FIXED_AT_BOOT: ReadonlySet<string> = new Set(
  [
    hardware.TalosMemoryModule,
    hardware.TalosProcessor,
    hardware.TalosSystemInformation,
    runtime.TalosBootID,
    runtime.TalosExtensionStatus,
    runtime.TalosImageFactorySchematic,
    runtime.TalosKernelCmdline,
    runtime.TalosVersion,
  ].map(({ type }) => type),
);

/**
 * The copies of these types are complete and current once a client asks. Controllers read only the
 * security state, and only its fields that are fixed at boot.
 */
export const ON_REQUEST: ReadonlySet<string> = new Set(
  [TalosInfo, TalosMember, hardware.TalosPCIDevice, TalosResolverStatus, runtime.TalosSecurityState]
    .map(({ type }) => type),
);

/**
 * The PCI classes of a chipset's own functions, of which a server has hundreds: bridges, system
 * peripherals, performance counters and instrumentation.
 */
const CHIPSET_CLASSES: ReadonlySet<number> = new Set([0x06, 0x08, 0x11, 0x13]);

function isOutsideChipset({ protoSpec }: CachedResource): boolean {
  return !CHIPSET_CLASSES.has(parseInt(fromBinary(PCIDeviceSpecSchema, protoSpec).classId, 16));
}

/**
 * Whether a kind's copies are deleted unless a client has asked for them. Each machine lists all
 * members of its cluster, so their copies grow with the square of a cluster's size.
 */
export function isDropped({ type }: CachedKind): boolean {
  return type === TalosMember.type;
}

/**
 * What is watched of a kind that no client has asked for. A boot is read once in any case, so that
 * a machine is described while it is powered off.
 */
export function defaultWatchOf(kind: CachedKind, isBootStored: boolean): CachedKind | undefined {
  const { type } = kind;
  if (isDropped(kind)) return undefined;
  if (isBootStored && (FIXED_AT_BOOT.has(type) || ON_REQUEST.has(type))) return undefined;
  return type === hardware.TalosPCIDevice.type ? { ...kind, filter: isOutsideChipset } : kind;
}
