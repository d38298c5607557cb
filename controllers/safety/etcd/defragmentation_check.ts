// SPDX-License-Identifier: AGPL-3.0-or-later

/** Evaluates the guards of a defragmentation on fresh evidence. @module */

import { create } from "@bufbuild/protobuf";
import type { Clock } from "../../../lib/base/clock.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { about, type Reason } from "../../../lib/base/reason.ts";
import {
  group,
  type Labelled,
  lookup,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { formatSize } from "../../../lib/lang/size.ts";
import { DisruptionPurpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import { EtcdAlarmSchema, type EtcdDatabase } from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { ClusterSecret } from "../../../resources/cluster/cluster_identity.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { EtcdDatabaseStatus } from "../../../resources/cluster/etcd_database.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { memberStateOf } from "../../../resources/cluster/member_state.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { ClearedTarget, TalosTarget } from "../../../talos/target.ts";
import { listBalancedControlPlanes } from "../../shared/api_servers.ts";
import { clear, findRefusal, type GuardOf, type Refusals } from "../guards/guards.ts";
import { HOLD_INPUTS, type Holds, readHolds } from "../guards/holds.ts";
import { DATABASE_INPUTS, databaseOf } from "./database_status.ts";
import { type Evidence, findNext, type Members, type Status } from "./defragmentation_plan.ts";
import { etcdFaultOf, isEtcdMember, isEtcdRunning } from "./etcd_health.ts";
import { listAbsences } from "./mutex.ts";
import { listConnected, memberHex, memberName, type SurveyPort, trySurveyEtcd } from "./survey.ts";
import { sh } from "../../../lib/base/shell.ts";

/** Lets a controller call {@linkcode checkDefragmentation}. It causes no reconcile. */
export const CHECK_SOURCES = unread(quiet(group({
  ...DATABASE_INPUTS,
  holds: group(HOLD_INPUTS),
  others: lookup(
    ClusterSecret,
    EtcdDatabaseStatus,
    MachineSetSlots,
    RolloutWatch,
    ClusterSecretsRotationStatus,
  ),
})));

/** What the check reads with. */
export interface CheckContext {
  readonly talos: SurveyPort & Pick<TalosApi, "etcdFreeBytes">;
  readonly clock: Pick<Clock, "nowMs">;
  readonly reader: ReaderOf<{ sources: typeof CHECK_SOURCES }>;
  readonly signal: AbortSignal;
}

/** The result of the check. */
export interface Check extends Evidence {
  /** Returns the target for one call, or throws a `BlockedError`. Absent without `members`. */
  readonly clear?: (machine: string) => ClearedTarget;
}

type ControlPlane = Resource<typeof ClusterMachineStatus>;

const CALL_MS = 10_000;

/** The copy needs the size that is in use. The same amount again is left to etcd and the kubelet. */
const FREE_SPACE_FACTOR = 2;

/** Checks the next step of a run. The guards that users set are read again after the slow calls. */
export async function checkDefragmentation(
  cluster: Labelled,
  status: Status,
  context: CheckContext,
): Promise<Check> {
  const { reader } = context;
  const { controlPlanes, departed } = await readInputs(DATABASE_INPUTS, cluster, reader);
  const readState = async () => ({
    ...await readAllHolds(controlPlanes, status, context),
    turn: await findOtherChange(cluster, controlPlanes, context),
  });
  const rowOf = (alarms: readonly unknown[] = []) =>
    ({ operation: alarms.length > 0 ? "recoverSpace" : "defragment" }) as const;
  const polled = (await reader.find(EtcdDatabaseStatus, cluster.metadata.id))?.spec;
  const held = findRefusal(rowOf(polled?.alarms), {
    ...await readState(),
    quorum: polled?.alarms.length ? undefined : findUnhealthy(controlPlanes, [], context),
  });
  if (held !== undefined) return { refusal: held };
  const mayHaveJoined = polled?.alarms.length ? departed.filter((each) => !isEtcdMember(each)) : [];
  const asked = [...controlPlanes.filter(isEtcdRunning), ...mayHaveJoined];
  const read = await readMembers(asked, polled, context);
  if (typeof read === "string") {
    const advice = polled?.alarms.length ? adviseRelease(controlPlanes) : "";
    const unready = controlPlanes.flatMap(({ metadata, spec }) => spec.ready ? [] : metadata.id);
    return { refusal: about(EtcdReason.EtcdMemberUnhealthy(read + advice), unready) };
  }
  const { members, targetOf } = read;
  const next = findNext(status, members);
  const runsMember = ({ metadata }: ControlPlane): boolean =>
    members.databases.some(({ machine }) => machine === metadata.id);
  // A machine that is joining or leaving cannot finish while etcd is full.
  const required = members.alarms.length > 0 ? controlPlanes.filter(runsMember) : controlPlanes;
  const refusals: Refusals<GuardOf<"defragment">> = {
    space: next && await checkSpace(targetOf(next.machine), next, context),
    quorum: findUnhealthy(required, members.alarms, context),
    ...await readState(),
  };
  const row = rowOf(members.alarms);
  const balanced = listBalancedControlPlanes([...controlPlanes, ...departed], next?.machine);
  return {
    members,
    staysListed: balanced.some(({ metadata }) => metadata.id === next?.machine),
    refusal: findRefusal(row, refusals),
    clear: (machine) => clear(targetOf(machine), row, refusals),
  };
}

/** The recovery waits for the removal of a failed member, whose health check Jobs need a writable etcd. */
function adviseRelease(controlPlanes: readonly ControlPlane[]): string {
  const stuck = controlPlanes.find((member) =>
    memberStateOf(member) === "leaving" && !member.spec.ready
  );
  if (stuck === undefined) return "";
  const { id } = stuck.metadata;
  return `; no Job can start while etcd is full, so if the removal of ${id} waits for one, ` +
    `"${sh`batuta ctl machine release ${id}`}" wipes it without the health checks`;
}

/** A run changes every control plane, so a hold of one holds it. */
async function readAllHolds(
  controlPlanes: readonly ControlPlane[],
  { run }: Status,
  { reader, clock }: CheckContext,
): Promise<Holds> {
  const all = await Promise.all(
    controlPlanes.map((machine) =>
      readHolds(machine, DisruptionPurpose.REMOVAL, reader, clock.nowMs(), {
        now: run?.now === true,
        respectedPauses: run?.respectedPauses ?? [],
      })
    ),
  );
  const first = (guard: keyof Holds) => all.find((holds) => holds[guard])?.[guard];
  return {
    lock: first("lock"),
    pause: first("pause"),
    restore: first("restore"),
    window: first("window"),
  };
}

/** A blocked member would fail the checks of another change, which could then be rolled back. */
async function findOtherChange(
  { metadata: { id } }: Labelled,
  controlPlanes: readonly ControlPlane[],
  { reader }: CheckContext,
): Promise<Reason | undefined> {
  const set = controlPlanes[0]?.metadata.labels[LABEL_MACHINE_SET] ?? "";
  const busy = [
    ...(await reader.find(MachineSetSlots, set))?.spec.slots ?? [],
    ...(await reader.find(RolloutWatch, id))?.spec.machines.map(({ slot }) => slot) ?? [],
  ].map((slot) => slot?.machine);
  const changing = controlPlanes.find((member) =>
    memberStateOf(member) === "leaving" || busy.includes(member.metadata.id)
  );
  if (changing !== undefined) {
    const { id } = changing.metadata;
    return EtcdReason.WaitingForEtcd(`${id} is being changed, or is watched after a change`);
  }
  return (await reader.find(ClusterSecretsRotationStatus, id))?.spec.phase
    ? EtcdReason.WaitingForEtcd("a CA rotation is running")
    : undefined;
}

/** The answers of all members, or why one is missing. */
async function readMembers(
  controlPlanes: readonly ControlPlane[],
  polled: Parameters<typeof databaseOf>[2],
  { talos, reader, signal }: CheckContext,
): Promise<{ members: Members; targetOf: (machine: string) => TalosTarget } | string> {
  const targets = await listConnected(controlPlanes, reader);
  const survey = await trySurveyEtcd(talos, targets, signal);
  if (survey === undefined) return "no etcd member is reachable that has a quorum";
  const databases: EtcdDatabase[] = [];
  const alarms = new Map<string, Members["alarms"][number]>();
  let leader = "";
  for (const member of survey.members) {
    const [target, status] = [survey.alive.get(member.id), survey.statuses?.get(member.id)];
    // A learner has no vote, and the machine that has left it may need a writable etcd to go.
    if (member.isLearner && !status && polled?.alarms.length) continue;
    if (!target || !status) return `etcd member ${memberName(member)} does not answer`;
    if (member.isLearner) return `the etcd member on ${target.machineId} is still a learner`;
    if (!status.alarms) return `the etcd member on ${target.machineId} does not list its alarms`;
    databases.push(await databaseOf(target, status, polled, reader));
    if (status.leader === member.id) leader = target.machineId;
    for (const { memberId, type } of status.alarms) {
      const [member, machine] = [memberHex(memberId), survey.alive.get(memberId)?.machineId ?? ""];
      alarms.set(`${member} ${type}`, create(EtcdAlarmSchema, { type, member, machine }));
    }
  }
  return {
    members: { databases, alarms: [...alarms.values()], leader },
    targetOf: (machine) => {
      const target = targets.find(({ machineId }) => machineId === machine);
      if (target === undefined) throw new TypeError(`Machine ${machine} was not surveyed`);
      return target;
    },
  };
}

/**
 * A member may report its status while it is blocked, so Talos's health check must pass too. A full
 * etcd stops the controller manager and the scheduler, so their machines need not be ready then.
 */
function findUnhealthy(
  controlPlanes: readonly ControlPlane[],
  alarms: Members["alarms"],
  { talos }: CheckContext,
): Reason | undefined {
  const away = listAbsences(talos).flatMap((each) => each.isDefragmenting ? [] : each.machine);
  for (const machine of controlPlanes) {
    const { id } = machine.metadata;
    const fault = etcdFaultOf(machine) || (away.includes(id) ? "it is about to reboot" : "") ||
      (alarms.length === 0 && !machine.spec.ready ? "it is not ready" : "");
    if (fault === "") continue;
    const name = memberStateOf(machine) === "outOfService" ? `${id}, which is out of service` : id;
    return about(EtcdReason.EtcdMemberUnhealthy(`${name}: ${fault}`), [id]);
  }
  return undefined;
}

async function checkSpace(
  target: TalosTarget,
  { machine, inUseBytes }: EtcdDatabase,
  { talos, signal }: CheckContext,
): Promise<Reason | undefined> {
  const free = await talos.etcdFreeBytes(target, { signal, timeoutMs: CALL_MS }).catch(formatError);
  const needed = FREE_SPACE_FACTOR * inUseBytes;
  if (typeof free === "number" && free >= needed) return undefined;
  const found = typeof free === "number" ? formatSize(free) : `an unknown amount (${free})`;
  return EtcdReason.EtcdDiskTooFull(machine, formatSize(needed), found);
}
