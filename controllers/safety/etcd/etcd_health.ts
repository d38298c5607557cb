// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Derives the health of a control plane's etcd member from the resources that the machine reports.
 *
 * A stored member ID does not prove health. The member is healthy only while the machine is
 * reachable and reports a healthy etcd service.
 *
 * @module
 */

import type { Resource } from "../../../lib/cosi/resource.ts";
import type {
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { ANNOTATION_ETCD_HEALTH } from "../../../resources/labels.ts";
import type { TalosService } from "../../../resources/talos_cache/runtime.ts";
import type { LiveStatus } from "../../shared/live_status.ts";

/** The values of the etcd health annotation. They are stored and published, so they cannot change. */
export type EtcdHealth =
  | "healthy"
  | "not a member of etcd"
  | "the machine is unreachable"
  | "etcd is not running"
  | "the health of etcd is not known yet"
  | "etcd is not healthy";

const HEALTHY: EtcdHealth = "healthy";
const UNKNOWN: EtcdHealth = "the health of etcd is not known yet";
const NO_MEMBER: EtcdHealth = "not a member of etcd";

/** The inputs of the health of an etcd member. */
export interface EtcdHealthFacts {
  readonly identity: Resource<typeof ClusterMachineIdentity> | undefined;
  /** The live status; absent while the Talos API is unreachable. */
  readonly live: LiveStatus | undefined;
  /** The service `etcd`. */
  readonly etcd: Resource<typeof TalosService> | undefined;
}

/** Returns the value of a control plane's etcd health annotation. */
export function etcdHealthOf(
  { identity, live, etcd }: EtcdHealthFacts,
  isObserved: boolean,
): EtcdHealth {
  if ((identity?.spec.etcdMemberId ?? 0n) === 0n) return NO_MEMBER;
  if (!isObserved) return UNKNOWN;
  if (live === undefined) return "the machine is unreachable";
  if (etcd?.spec.running !== true) return "etcd is not running";
  if (etcd.spec.unknown) return UNKNOWN;
  return etcd.spec.healthy ? HEALTHY : "etcd is not healthy";
}

/** Why a machine's etcd member is unhealthy; empty if it is healthy. */
export function etcdFaultOf({ metadata }: Resource<typeof ClusterMachineStatus>): string {
  const health = metadata.annotations[ANNOTATION_ETCD_HEALTH] ?? "not known yet";
  return health === HEALTHY ? "" : health;
}

/** Whether the server has not read the health of a machine's etcd member, as after its own start. */
export function isEtcdHealthUnknown({ metadata }: Resource<typeof ClusterMachineStatus>): boolean {
  return metadata.annotations[ANNOTATION_ETCD_HEALTH] === UNKNOWN;
}

/** Whether a machine has ever reported an etcd member, healthy or not. */
export function isEtcdMember({ metadata }: Resource<typeof ClusterMachineStatus>): boolean {
  return (metadata.annotations[ANNOTATION_ETCD_HEALTH] ?? NO_MEMBER) !== NO_MEMBER;
}

/** Whether a machine's etcd service runs, healthy or not. Otherwise Talos holds every etcd call. */
export function isEtcdRunning({ metadata }: Resource<typeof ClusterMachineStatus>): boolean {
  const running: readonly EtcdHealth[] = [HEALTHY, "etcd is not healthy"];
  return running.some((health) => health === metadata.annotations[ANNOTATION_ETCD_HEALTH]);
}
