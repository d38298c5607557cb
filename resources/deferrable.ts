// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which types may change in memory while the state store refuses writes. A crash loses such
 * a change, so nothing outside the server may have relied on it.
 *
 * So keys and requests to providers are never deferrable.
 *
 * @module
 */

import type { ResourceType } from "../lib/cosi/resource.ts";
import { EtcdBackupKey } from "./backup/etcd_backups.ts";
import { ClusterMachineConfig } from "./config/machine_config.ts";
import { ClusterAffiliates } from "./kubernetes/discovery.ts";
import { MachineJoinConfig } from "./link/join_config.ts";
import { TALOS_CACHE_NAMESPACE } from "./namespaces.ts";
import { NotificationAlert, NotificationMessage } from "./notifications/notifications.ts";
import { permissionsOf } from "./permissions.ts";
import { ChangePage } from "./system/server.ts";
import { TalosConfig } from "./talos/talos_session.ts";

/** The hidden types that are not the only copy of a key. */
const WITHOUT_OWN_KEYS: ReadonlySet<ResourceType> = new Set([
  ChangePage,
  ClusterAffiliates,
  ClusterMachineConfig,
  // Only its copy from an existing cluster is deferred, which the next start would repeat.
  EtcdBackupKey,
  MachineJoinConfig,
  NotificationAlert,
  NotificationMessage,
  TalosConfig,
]);

/**
 * False for generated keys, and for the types by which an infrastructure provider creates, wipes
 * and destroys machines.
 */
export function isDeferrable(type: ResourceType): boolean {
  const { provider } = permissionsOf(type);
  if (provider !== undefined && provider.by !== "all") return false;
  return type.access !== "hidden" || type.namespace === TALOS_CACHE_NAMESPACE ||
    WITHOUT_OWN_KEYS.has(type);
}
