// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Audits the etcd members of every cluster and removes orphaned ones, which count against quorum.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError, formatError } from "../../../lib/base/errors.ts";
import type { EtcdDiskApi } from "../../../talos/etcd_disk.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  group,
  lookup,
  many,
  one,
  parent,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { instantMs, type Resource } from "../../../lib/cosi/resource.ts";
import { formatIp } from "../../../lib/lang/ip.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  ClusterMachine,
  ClusterMachineIdentity,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { EtcdRoster } from "../../../resources/cluster/control_plane.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { isControlPlane } from "../../../resources/cluster/machine_set_rules.ts";
import {
  LABEL_CACHED_MACHINE,
  LABEL_CLUSTER,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { TalosNodeAddress } from "../../../resources/talos_cache/network.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdMember } from "../../../talos/etcd_member.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { OTHER_TARGETS } from "../../shared/talos_target.ts";
import { type AuditedMachine, type AuditFacts, planAudit } from "./audit_plan.ts";
import { withEtcdMutex } from "./mutex.ts";
import {
  findVoter,
  listConnected,
  memberName,
  type Survey,
  surveyEtcd,
  type SurveyPort,
} from "./survey.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { HOLD_INPUTS, type Holds, readHolds } from "../guards/holds.ts";
import { findQuorumRisk } from "./quorum.ts";
import { clear, findRefusal } from "../guards/guards.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";

/** The inputs that are read only for control plane machine sets. */
const AUDITED = {
  machines: many(ClusterMachine, LABEL_MACHINE_SET),
  identities: many(ClusterMachineIdentity, LABEL_MACHINE_SET),
  health: unread(many(ClusterMachineStatus, LABEL_MACHINE_SET)),
  holds: unread(group(HOLD_INPUTS)),
  current: one(EtcdRoster),
};

const INPUTS = {
  bootstrap: parent(ClusterBootstrapStatus, LABEL_CLUSTER),
  audited: unread(group(AUDITED)),
  copies: lookup(TalosNodeAddress),
  targets: OTHER_TARGETS,
};

/** The audit's dependencies. */
export interface AuditPorts {
  readonly talos: SurveyPort & Pick<TalosApi, "etcdRemoveMember">;
  readonly etcdDisk: Pick<EtcdDiskApi, "inspect">;
  readonly clock: Pick<Clock, "nowMs">;
}

export function etcdRosterController(ports: AuditPorts): Controller {
  return defineController({
    name: "etcd.EtcdRosterController",
    primary: MachineSet,
    inputs: INPUTS,
    output: EtcdRoster,
    // Each reconcile calls every control plane, and their statuses change often during a rollout.
    debounceMs: 1_000,
    gather: async (set, reader, { inputs, signal }) => ({
      audit: isControlPlane(set.metadata) && inputs.bootstrap?.spec.bootstrapped === true
        ? await gatherAudit(set, reader, ports, signal)
        : undefined,
    }),
    plan: (set, { audit }): Plan<typeof EtcdRoster, EtcdMember> =>
      audit === undefined
        ? { kind: "destroy", reason: "the machine set runs no etcd" }
        : { ...planAudit(audit), labels: { [LABEL_CLUSTER]: clusterOf(set) } },
    act: (set, stray, { facts, signal }) =>
      withEtcdMutex(
        ports.talos,
        clusterOf(set),
        async () => facts.audit && await removeOrphanedMember(ports, stray, facts.audit, signal),
      ),
  });
}

function clusterOf({ metadata }: Resource<typeof MachineSet>): string {
  return metadata.labels[LABEL_CLUSTER] ?? "";
}

interface Audit extends AuditFacts {
  readonly targets: readonly TalosTarget[];
  readonly holds: () => Promise<Holds>;
}

async function gatherAudit(
  set: Resource<typeof MachineSet>,
  reader: ReaderOf<typeof INPUTS>,
  { talos, etcdDisk, clock }: AuditPorts,
  signal: AbortSignal,
): Promise<Audit> {
  const labels = { [LABEL_MACHINE_SET]: set.metadata.id };
  const targets = await listConnected(await reader.list(ClusterMachine, { labels }), reader);
  const survey = await surveyEtcd(talos, targets, signal).catch(formatError);
  const withoutMember = typeof survey === "string"
    ? []
    : await listWithoutMember(etcdDisk, targets, survey, signal);
  // Read the machines after the members, so that the machine of every listed member is included.
  const { machines, identities, current } = await readInputs(AUDITED, set, reader);
  const holds = () => readHolds(set, DisruptionPurpose.REMOVAL, reader, clock.nowMs());
  return {
    targets,
    survey,
    current,
    holds,
    restored: (await reader.find(RestoreCheck, clusterOf(set)))?.spec.etcdMembers,
    nowMs: clock.nowMs(),
    lock: findRefusal({ operation: "removeOrphan" }, await holds())?.message,
    machines: await Promise.all(
      machines.map(async ({ metadata: { id, created } }): Promise<AuditedMachine> => {
        const { etcdMemberId = 0n, nodename = "", nodeIps = [] } = identities.find(({ metadata }) =>
          metadata.id === id
        )?.spec ?? {};
        const addresses = [...nodeIps, ...await addressesOf(id, reader)];
        return {
          id,
          sinceMs: instantMs(created),
          isConnected: targets.some(({ machineId }) => machineId === id),
          lacksMember: withoutMember.includes(id),
          memberId: etcdMemberId,
          nodename,
          addresses,
        };
      }),
    ),
  };
}

/** The machines that cannot be the owner of a learner that does not answer. */
async function listWithoutMember(
  etcdDisk: AuditPorts["etcdDisk"],
  targets: readonly TalosTarget[],
  { members, alive }: Survey,
  signal: AbortSignal,
): Promise<string[]> {
  if (!members.some(({ id, isLearner }) => isLearner && !alive.has(id))) return [];
  const running = new Set(alive.values().map(({ machineId }) => machineId));
  const found = await Promise.all(
    targets.filter(({ machineId }) => !running.has(machineId)).map(async (target) => {
      const answer = await etcdDisk.inspect(target, signal).catch(() => signal.throwIfAborted());
      return answer?.state === "empty" || answer?.state === "stopped" ? [target.machineId] : [];
    }),
  );
  return found.flat();
}

/**
 * The cached addresses, which are known even for a machine that has no ClusterMachineIdentity.
 */
async function addressesOf(id: string, reader: ReaderOf<typeof INPUTS>): Promise<string[]> {
  const copies = await reader.list(TalosNodeAddress, { labels: { [LABEL_CACHED_MACHINE]: id } });
  return copies.flatMap(({ spec }) => spec.addresses.map(({ ip }) => formatIp(ip))).filter((ip) =>
    ip !== ""
  );
}

/** Queries etcd again before the removal: a control plane may have left since the plan was made. */
async function removeOrphanedMember(
  { talos }: AuditPorts,
  stray: EtcdMember,
  { targets, holds }: Audit,
  signal: AbortSignal,
): Promise<void> {
  const survey = await surveyEtcd(talos, targets, signal);
  const member = survey.members.find(({ id }) => id === stray.id);
  if (member === undefined) return;
  const voter = findVoter(survey, member);
  if (survey.alive.has(member.id) || voter === undefined) {
    throw new CodedError(
      "unavailable",
      `Cannot remove member ${memberName(member)} of etcd: a machine runs it`,
    );
  }
  const refusals = { ...await holds(), quorum: findQuorumRisk(survey, { removes: member }) };
  await talos.etcdRemoveMember(clear(voter, { operation: "removeOrphan" }, refusals), member.id, {
    signal,
  });
}
