// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides from the sizes of an etcd database whether it needs a warning or a defragmentation. @module */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type {
  EtcdDatabase,
  EtcdDefragmentationResult,
} from "../../../proto/gen/batuta/etcd_database_pb.ts";
import type { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { hasEtcdControllers } from "../../../resources/talos/minors.ts";
import { etcdSettingsOf } from "../../../talos/config/documents.ts";
import { documentsOf } from "../../config/config_text.ts";

/** The sizes of one member's database. */
export type Sizes = Pick<EtcdDatabase, "sizeBytes" | "inUseBytes" | "quotaBytes">;

const QUOTA_FLAG = "quota-backend-bytes";
const DEFAULT_QUOTA_BYTES = 2 * 1024 ** 3;

/** A smaller file is not worth blocking its member, unless it is close to its quota. */
const MIN_FILE_BYTES = 100 << 20;

/** Whether the file has reached 80% of its quota. */
export function isNearQuota({ sizeBytes, quotaBytes }: Sizes): boolean {
  return sizeBytes >= 0.8 * quotaBytes;
}

/** Whether the file has room for writes, so that the alarm `NOSPACE` would not return at once. */
export function hasRoom({ sizeBytes, quotaBytes }: Sizes): boolean {
  return sizeBytes < 0.95 * quotaBytes;
}

/** Whether a member's last defragmentation freed nothing, and its sizes have hardly changed since. */
export function wasUseless(
  results: readonly EtcdDefragmentationResult[],
  { machine, sizeBytes, inUseBytes }: EtcdDatabase,
): boolean {
  const last = results.find((each) => each.machine === machine);
  if (last === undefined) return false;
  // A file that has grown meanwhile does not show what the defragmentation has freed.
  const freedNothing = Math.abs(last.afterBytes - last.beforeBytes) < 0.05 * last.beforeBytes;
  const hasSameData = Math.abs(inUseBytes - last.inUseBytes) < 0.1 * last.inUseBytes;
  const hasGrown = sizeBytes > 1.01 * last.afterBytes;
  return freedNothing && hasSameData && !hasGrown;
}

/** Whether a file has no room although it has been defragmented. */
export function staysFull(
  results: readonly EtcdDefragmentationResult[],
  databases: readonly EtcdDatabase[],
): boolean {
  return databases.some((each) => !hasRoom(each) && wasUseless(results, each));
}

/** Whether a defragmentation frees 45% of a large file, or a tenth of a quota that is 80% used. */
export function gainsEnough(sizes: Sizes): boolean {
  const { sizeBytes, inUseBytes, quotaBytes } = sizes;
  const freeBytes = sizeBytes - inUseBytes;
  return sizeBytes >= MIN_FILE_BYTES && freeBytes >= 0.45 * sizeBytes ||
    isNearQuota(sizes) && freeBytes >= 0.1 * quotaBytes;
}

/**
 * The quota with which a member runs. Up to 1.14, Talos restarts etcd only at a boot, so the
 * configuration is read once in each boot.
 */
export function runningQuotaOf(
  boot: string,
  known: Pick<EtcdDatabase, "quotaBytes" | "boot"> | undefined,
  applied: Resource<typeof ClusterMachineConfigStatus> | undefined,
): Pick<EtcdDatabase, "quotaBytes" | "boot"> {
  const followsConfig = hasEtcdControllers(applied?.spec.talosVersion ?? "");
  if (!followsConfig && known?.boot && known.boot === boot) {
    return { quotaBytes: known.quotaBytes, boot };
  }
  const { redactedCurrentMachineConfig: config = "", applyingSha256 = "" } = applied?.spec ?? {};
  // The machine may have booted with a configuration that it has not confirmed yet.
  const isSettled = config !== "" && applyingSha256 === "";
  return { quotaBytes: configuredQuotaOf(config), boot: isSettled ? boot : "" };
}

/** etcd's quota according to a machine configuration. */
export function configuredQuotaOf(config: string): number {
  const documents = config.includes(QUOTA_FLAG) ? documentsOf(config) : undefined;
  const bytes = Number(etcdSettingsOf(documents ?? []).extraArgs[QUOTA_FLAG]?.at(-1));
  // A negative value turns the quota off.
  return bytes < 0 ? Number.MAX_SAFE_INTEGER : bytes || DEFAULT_QUOTA_BYTES;
}
