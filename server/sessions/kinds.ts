// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The Talos resource kinds that are copied from machines, their namespaces, and which can be copied
 * later under load.
 *
 * @module
 */

import {
  TalosBootID,
  TalosImageFactorySchematic,
  TalosService,
} from "../../resources/talos_cache/runtime.ts";
import { TalosInfo, TalosMember, TalosNodeStatus } from "../../resources/talos_cache/cluster.ts";
import { CACHED_TYPES } from "../../resources/talos_cache/cached_types.ts";
import { TalosResolverStatus } from "../../resources/talos_cache/network.ts";
import type { CachedKind } from "../../talos/reflector.ts";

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

/** The kinds that are followed on every machine. */
export const CACHED_KINDS: readonly CachedKind[] = CACHED_TYPES.map(({ type }) => ({
  type,
  namespace: NAMESPACE_OF_GROUP[type.slice(type.indexOf(".") + 1)] ?? "runtime",
}));

/** Hardware changes only while a machine is off, and is most of a real machine's data. */
const BUILT_IN = "hardware";

/** The types that are copied only for API clients. */
const OF_CLIENTS: ReadonlySet<string> = new Set(
  [
    TalosBootID,
    TalosImageFactorySchematic,
    TalosInfo,
    TalosMember,
    TalosNodeStatus,
    TalosResolverStatus,
  ]
    .map(({ type }) => type),
);

/** The types that the server reads only for cluster members. */
const READ_OF_MEMBERS: ReadonlySet<string> = new Set([TalosService.type]);

/** The namespaces that are populated only on cluster members. */
const OF_MEMBERS: ReadonlySet<string> = new Set(["cluster", "k8s", "etcd"]);

/**
 * Whether refreshing the copies of a kind can be deferred while other machines wait for their
 * sessions. Stage, links, disks and version are never deferred.
 */
export function canWait(
  { namespace, type }: CachedKind,
  { hasCopies, isMember }: { readonly hasCopies: () => boolean; readonly isMember: boolean },
): boolean {
  if (namespace === BUILT_IN || OF_CLIENTS.has(type)) return true;
  if (isMember) return false;
  // Copies from the machine's previous cluster must be removed at once.
  return OF_MEMBERS.has(namespace) ? !hasCopies() : READ_OF_MEMBERS.has(type);
}
