// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Describes the machines of a machine set, and orders them for scale-down.
 *
 * A set first loses the machines in its `leave-first` annotation, then disconnected and unready
 * ones, then those that are being replaced or no longer match its class, and then the newest of its
 * largest failure domain.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs, type Metadata, type Resource } from "../../../lib/cosi/resource.ts";
import type {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import type { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_MAY_DRAIN,
  ANNOTATION_MAY_LEAVE,
  ANNOTATION_REPLACE,
  LABEL_CONNECTED,
} from "../../../resources/labels.ts";
import { etcdFaultOf, isEtcdMember } from "../../safety/etcd/etcd_health.ts";
import { type DownCause, whyDown } from "../../safety/evidence/why_down.ts";
import type { Domains } from "../../shared/failure_domains.ts";
import { leaveFirstOf } from "../../../resources/cluster/set_allocation.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";

/** A MachineSetNode with the state of its machine. */
export interface SetMember {
  readonly id: string;
  readonly node: Resource<typeof MachineSetNode>;
  /** `removed` waits for permission to leave; `leaving` has that permission. */
  readonly membership: "staying" | "removed" | "leaving";
  readonly isConnected: boolean;
  readonly isReady: boolean;
  /** It is not ready, but still serves, is down for an operation, or is not broken yet. */
  readonly isUnsettled?: boolean;
  readonly isLocked: boolean;
  /** Set while a risk of its removal or replacement is not acknowledged. */
  readonly riskHold?: Reason | undefined;
  readonly etcd: "none" | "healthy" | "unhealthy";
  /**
   * Why the machine has not passed the health gate; empty if it has. Absent if no machine is
   * leaving.
   */
  readonly healthGateReason?: string;
  /** Whether its own API server is ready. Known only for a reachable control plane that is to leave. */
  readonly servesApi?: boolean;
  /** Its failure domain; empty if that is unknown, and absent if the cluster has none. */
  readonly domain?: string;
}

/** Adds the failure domains, if the cluster has any. */
export function withDomains(members: SetMember[], domains: Domains | undefined): SetMember[] {
  if (domains === undefined) return members;
  return members.map((member) => ({ ...member, domain: domains.byMachine.get(member.id) ?? "" }));
}

/** A machine does not return from these by itself. */
const STAYS_DOWN: readonly (DownCause | undefined)[] = ["failed", "outOfService"];

/** Joins the nodes of a set with their machines and statuses. */
export function setMembersOf(
  nodes: readonly Resource<typeof MachineSetNode>[],
  machines: readonly Resource<typeof ClusterMachine>[],
  statuses: readonly Resource<typeof ClusterMachineStatus>[],
  nowMs: number,
): SetMember[] {
  const phases = new Map(machines.map(({ metadata }) => [metadata.id, metadata.phase]));
  const statusById = new Map(statuses.map((status) => [status.metadata.id, status]));
  return nodes.map((node) => {
    const { id, phase, annotations } = node.metadata;
    const status = phases.has(id) ? statusById.get(id) : undefined;
    const mayLeave = ANNOTATION_MAY_DRAIN in annotations || ANNOTATION_MAY_LEAVE in annotations ||
      phases.get(id) !== "running";
    return {
      id,
      node,
      membership: phase === "running" ? "staying" : mayLeave ? "leaving" : "removed",
      isConnected: status !== undefined && LABEL_CONNECTED in status.metadata.labels,
      isReady: status?.spec.ready === true,
      isUnsettled: status?.spec.ready === false &&
        !STAYS_DOWN.includes(whyDown(status.spec, nowMs)),
      isLocked: machineLockOf(node.metadata) !== undefined,
      etcd: etcdOf(status),
    };
  });
}

/** The metadata of the members' MachineSetNodes. */
export function nodesOf(members: readonly SetMember[]): Metadata[] {
  return members.map(({ node }) => node.metadata);
}

/**
 * Whether a machine passes the queue of its set: it has failed, or is off and out of service. The guards
 * then read an unreachable machine's Lease, and hold it like a healthy one unless that has expired.
 */
export function skipsQueue({ isReady, isUnsettled }: SetMember): boolean {
  return !isReady && !isUnsettled;
}

function etcdOf(status: Resource<typeof ClusterMachineStatus> | undefined): SetMember["etcd"] {
  if (status === undefined || !isEtcdMember(status)) return "none";
  return etcdFaultOf(status) === "" ? "healthy" : "unhealthy";
}

/**
 * Ranks machines for a scale-down, the lowest first: annotated to leave first, disconnected, not
 * ready, marked for replacement, no longer matching the class, and all others.
 */
export function createLeavingRank(
  set: Resource<typeof MachineSet>,
  misfits: readonly string[],
): (member: SetMember) => number {
  const named = leaveFirstOf(set);
  const unfit = new Set(misfits);
  return ({ id, node, isConnected, isReady }) =>
    [
      named.has(id),
      !isConnected,
      !isReady,
      ANNOTATION_REPLACE in node.metadata.annotations,
      unfit.has(id),
      true,
    ].indexOf(true);
}

/** The scale-down order. Within each rank the newest machine is first. */
export function inLeavingOrder(
  set: Resource<typeof MachineSet>,
  members: readonly SetMember[],
  misfits: readonly string[] = [],
): SetMember[] {
  const rankOf = createLeavingRank(set, misfits);
  return members.toSorted((a, b) =>
    rankOf(a) - rankOf(b) ||
    instantMs(b.node.metadata.created) - instantMs(a.node.metadata.created) ||
    (a.id < b.id ? 1 : -1)
  );
}
