// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos resource kinds that are copied from machines, their namespaces, and when each is read.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import type { ResourceType, SpecOf } from "../../lib/cosi/resource.ts";
import { NethelpersScope, NetworkConfigLayer } from "../../proto/gen/talos/resource/enums_pb.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { TalosInfo, TalosMember } from "../../resources/talos_cache/cluster.ts";
import { TalosConfigHash } from "../../resources/talos_cache/config.ts";
import * as hardware from "../../resources/talos_cache/hardware.ts";
import * as network from "../../resources/talos_cache/network.ts";
import * as runtime from "../../resources/talos_cache/runtime.ts";
import type { CachedKind, CachedResource } from "../../talos/reflector.ts";
import { describesDiskContent } from "../../talos/disk_content.ts";
import { volumeErrorOf } from "../../resources/talos_cache/volume_error.ts";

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

function namespaceOf(type: string): string {
  return NAMESPACE_OF_GROUP[type.slice(type.indexOf(".") + 1)] ?? "runtime";
}

/** All kinds that can be copied. */
export const CACHED_KINDS: readonly CachedKind[] = CACHED_TYPES.map(({ type }) => ({
  type,
  namespace: namespaceOf(type),
  // In maintenance mode, Talos may refuse to show its configuration.
  ...type === TalosConfigHash.type &&
    { isOptional: true, idRegexp: "^v1alpha1$", filter: ({ id }) => id === "v1alpha1" },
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

/** No controller reads these types, or the fields of the security state that change within a boot. */
const OF_CLIENTS: ReadonlySet<string> = new Set(
  [
    TalosInfo,
    TalosMember,
    hardware.TalosPCIDevice,
    network.TalosResolverStatus,
    runtime.TalosSecurityState,
  ].map(({ type }) => type),
);

/**
 * The PCI classes of a chipset's own functions, of which a server has hundreds: bridges, system
 * peripherals, performance counters and instrumentation.
 */
const CHIPSET_CLASSES: ReadonlySet<number> = new Set([0x06, 0x08, 0x11, 0x13]);

/** The kinds of the links of pods, and of the placeholders that the kernel creates. */
const MINOR_LINKS: ReadonlySet<string> = new Set([
  "veth",
  "netkit",
  "dummy",
  "ip6tnl",
  "ipip",
  "sit",
]);

/** The address lists that the server reads. Each other list is a subset of one of them. */
const ADDRESS_LISTS: ReadonlySet<string> = new Set([
  "accumulative",
  "current",
  "default",
  "routed",
  "routed-no-k8s",
]);

function keep<T extends ResourceType>(of: T, isKept: (spec: SpecOf<T>, id: string) => boolean) {
  const filter = ({ protoSpec, id }: CachedResource): boolean =>
    isKept(fromBinary(of.schema, protoSpec) as SpecOf<T>, id);
  return [of.type, { namespace: namespaceOf(of.type), type: of.type, filter }] as const;
}

/**
 * The long lists, of which the server reads only these parts. Each pod adds a link, an address and
 * routes, which would be writes to the state.
 */
const FILTERED: ReadonlyMap<string, CachedKind> = new Map([
  keep(hardware.TalosBlockDevice, describesDiskContent),
  keep(hardware.TalosDiscoveredVolume, ({ devPath }) => !devPath.startsWith("/dev/loop")),
  keep(hardware.TalosPCIDevice, ({ classId }) => !CHIPSET_CLASSES.has(parseInt(classId, 16))),
  keep(hardware.TalosVolumeStatus, (spec, id) => volumeErrorOf(id, spec) !== undefined),
  keep(network.TalosAddressSpec, (spec) => spec.configLayer === NetworkConfigLayer.CONFIG_OPERATOR),
  keep(network.TalosAddressStatus, ({ scope }) => scope === NethelpersScope.SCOPE_GLOBAL),
  keep(network.TalosLinkStatus, ({ kind }) => !MINOR_LINKS.has(kind)),
  keep(network.TalosNodeAddress, (_, id) => ADDRESS_LISTS.has(id)),
  keep(network.TalosRouteStatus, ({ destination }) => !destination?.prefixLength),
]);

/** The copies of these types are complete and current only after a client has asked for them. */
export const ON_REQUEST: ReadonlySet<string> = OF_CLIENTS.union(FILTERED);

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
  if (isBootStored && (FIXED_AT_BOOT.has(type) || OF_CLIENTS.has(type))) return undefined;
  return FILTERED.get(type) ?? kind;
}
