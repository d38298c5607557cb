// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Queries the control planes of a cluster for the live state of their etcd; stored statuses are not
 * used.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { formatError } from "../../../lib/base/errors.ts";
import {
  group,
  many,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
} from "../../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { findIdentityDoubt } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { EtcdDiskApi, EtcdObservation } from "../../../talos/etcd_disk.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { TARGET } from "../../shared/talos_target.ts";

/** A machine of the cluster. */
export interface ListedMachine {
  readonly id: string;
  /** When the machine was added to the cluster. */
  readonly sinceMs: number;
  readonly isLeaving: boolean;
  /** The etcd member ID that the machine last reported; 0 for none. */
  readonly knownMember: bigint;
  /** Absent while the machine is disconnected. */
  readonly target: TalosTarget | undefined;
  /** Set while another machine has its disk, so that either may have the newer data. */
  readonly doubt?: Reason | undefined;
  /** The redacted configuration with which it would boot. */
  readonly config?: string | undefined;
}

/** A reachable control plane with the state of its etcd. */
export interface ReachableMachine extends ListedMachine, EtcdObservation {
  readonly target: TalosTarget;
}

/** The result of querying a control plane: its etcd state, or why it is unreachable. */
export type SurveyedMachine =
  | ReachableMachine
  | ListedMachine & { readonly state: "away"; readonly why: string; readonly member?: undefined };

const OF_MACHINE = {
  machine: one(Machine),
  link: one(Link),
  identity: one(ClusterMachineIdentity),
  applied: one(ClusterMachineConfigStatus),
  target: TARGET,
};

/** Lets a `gather` call {@linkcode listMachines}. */
export const MACHINE_SOURCES = unread(
  quiet(group({ ...OF_MACHINE, all: many(ClusterMachine, LABEL_CLUSTER) })),
);

/** The control planes of a cluster, or its workers. */
export async function listMachines(
  cluster: string,
  role: "controlPlanes" | "workers",
  reader: ReaderOf<typeof OF_MACHINE>,
): Promise<ListedMachine[]> {
  const all = await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  const wanted = all.filter(({ metadata }) =>
    (LABEL_CONTROL_PLANE_ROLE in metadata.labels) === (role === "controlPlanes")
  );
  return await Promise.all(wanted.map(async ({ metadata }) => {
    const { machine, link, identity, applied, target } = await readInputs(
      OF_MACHINE,
      { metadata },
      reader,
    );
    return {
      id: metadata.id,
      sinceMs: instantMs(metadata.created),
      isLeaving: metadata.phase !== "running",
      knownMember: identity?.spec.etcdMemberId ?? 0n,
      target: machine?.spec.connected ? target : undefined,
      doubt: findIdentityDoubt(link),
      config: applied?.spec.redactedCurrentMachineConfig,
    };
  }));
}

/**
 * The timeout for machines that the user declared as off, in ms. It is short because a machine
 * counts as connected for minutes after it is powered off.
 */
const POWERED_OFF_TIMEOUT_MS = 1_500;

/** Queries all machines in parallel. Machines that the user declared as off get a short timeout. */
export function survey(
  etcdDisk: EtcdDiskApi,
  machines: readonly ListedMachine[],
  signal: AbortSignal,
  excused: readonly string[] = [],
): Promise<SurveyedMachine[]> {
  return Promise.all(machines.map(async (machine): Promise<SurveyedMachine> => {
    const { target } = machine;
    if (target === undefined) return { ...machine, state: "away", why: "it is not connected" };
    const greetingMs = excused.includes(machine.id) ? POWERED_OFF_TIMEOUT_MS : undefined;
    try {
      return { ...machine, target, ...await etcdDisk.inspect(target, signal, greetingMs) };
    } catch (error) {
      signal.throwIfAborted();
      return { ...machine, state: "away", why: formatError(error) };
    }
  }));
}

/** Whether a machine has etcd data, from any etcd cluster. */
export function hasData(
  seen: SurveyedMachine,
): seen is ReachableMachine & { readonly state: "data" } {
  return seen.state === "data";
}

/** Whether a machine has left etcd and has not rebooted since. */
export function isStopped(
  seen: SurveyedMachine,
): seen is ReachableMachine & { readonly state: "stopped" } {
  return seen.state === "stopped";
}

/** Whether a machine's member votes in an etcd that has its quorum. */
export function isVoting({ member }: Pick<EtcdObservation, "member">): boolean {
  return member !== undefined && member.leader !== 0n && !member.isLearner;
}

/** Describes a machine's etcd state in one line, for users. */
export function describe(seen: SurveyedMachine): string {
  const { id, state, member, doubt } = seen;
  if (doubt !== undefined) return doubt.message;
  if (state === "away") return `${id} is unreachable (${seen.why})`;
  if (state !== "data") return `${id} ${state === "starting" ? "is starting" : "has no data"}`;
  if (member === undefined) return `${id} has data, and its etcd does not answer`;
  const role = member.isLearner
    ? "is a learner"
    : member.leader === 0n
    ? "has no quorum"
    : "has a quorum";
  return `${id} ${role}, at raft index ${member.raftIndex}`;
}

const RESTARTS_AT_ONCE = 16;

/**
 * Restarts kubelets, which cache objects newer than the restored etcd. An unreachable kubelet must
 * not block the restore, so the IDs of those machines are returned.
 */
export async function restartKubelets(
  etcdDisk: EtcdDiskApi,
  workers: readonly ListedMachine[],
  signal: AbortSignal,
): Promise<string[]> {
  const missed: string[] = [];
  const queue = workers.values();
  await Promise.all(Array.from({ length: RESTARTS_AT_ONCE }, async () => {
    for (const { id, target } of queue) {
      if (target === undefined) missed.push(id);
      else await etcdDisk.restartKubelet(target, signal).catch(() => missed.push(id));
    }
  }));
  signal.throwIfAborted();
  return missed.sort();
}
