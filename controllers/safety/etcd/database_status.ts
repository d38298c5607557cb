// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Polls the alarms and database sizes of each cluster's etcd, and reports them as problems.
 *
 * Every member lists the alarms of all, and their files grow alike. So a poll asks one member, in
 * turn, and the others only if that answer is missing or close to a problem.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { alignedPauseMs, type Clock } from "../../../lib/base/clock.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  derived,
  lookup,
  many,
  narrowed,
  one,
  quiet,
  type ReaderOf,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { formatSize } from "../../../lib/lang/size.ts";
import {
  EtcdAlarmSchema,
  type EtcdDatabase,
  EtcdDatabaseSchema,
  type EtcdDatabaseStatusSpec,
  type EtcdDefragmentationStatusSpec,
} from "../../../proto/gen/batuta/etcd_database_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  EtcdDatabaseStatus,
  EtcdDefragmentationStatus,
  NOSPACE,
} from "../../../resources/cluster/etcd_database.ts";
import { memberStateOf } from "../../../resources/cluster/member_state.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../../resources/labels.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import type { TalosApi } from "../../../talos/api.ts";
import type { EtcdAlarm, EtcdMemberStatus } from "../../../talos/etcd_member.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { OTHER_TARGETS } from "../../shared/talos_target.ts";
import {
  gainsEnough,
  hasRoom,
  isNearQuota,
  runningQuotaOf,
  staysFull,
  wasUseless,
} from "./database_size.ts";
import { isEtcdRunning } from "./etcd_health.ts";
import { listConnected, memberHex } from "./survey.ts";

/** The control planes that have not left a cluster, and the sources of {@linkcode databaseOf}. */
export const DATABASE_INPUTS = {
  controlPlanes: quiet(derived(
    { all: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }) },
    ({ all }) => all.filter((member) => memberStateOf(member) !== "departed"),
  )),
  /** A machine can join etcd after its removal has found no member, and its status never shows that. */
  departed: quiet(derived(
    { all: many(ClusterMachineStatus, LABEL_CLUSTER, { [LABEL_CONTROL_PLANE_ROLE]: "" }) },
    ({ all }) => all.filter((member) => memberStateOf(member) === "departed"),
  )),
  configs: lookup(ClusterMachineConfigStatus),
  targets: OTHER_TARGETS,
};

const INPUTS = {
  ...DATABASE_INPUTS,
  bootstrap: narrowed(ClusterBootstrapStatus, (spec) => spec?.bootstrapped),
  defragmentation: narrowed(EtcdDefragmentationStatus, (spec) => spec?.finished?.seconds),
  current: quiet(one(EtcdDatabaseStatus)),
};

/**
 * The server asks one etcd member of each cluster for its alarms and its size this often.
 *
 * @limit Clusters
 */
export const DATABASE_POLL_MS = 45_000;
/** The interval during an alarm, whose end makes the cluster ready. */
const ALARM_POLL_MS = 10_000;
const CALL_MS = 5_000;

/** The status of a cluster's etcd, without the resource around it. */
export type Databases = Pick<EtcdDatabaseStatusSpec, "databases" | "alarms">;

/** The outcome of the last attempts to free space. */
type Attempts = Pick<EtcdDefragmentationStatusSpec, "results" | "compactionError">;

/** The answer of one member. */
export interface DatabaseAnswer {
  readonly database: EtcdDatabase;
  readonly alarms: readonly EtcdAlarm[] | undefined;
}

export function etcdDatabaseStatusController(
  { talos, clock }: {
    readonly talos: Pick<TalosApi, "etcdStatus">;
    readonly clock: Pick<Clock, "nowMs">;
  },
): Controller {
  return defineController({
    name: "etcd.DatabaseStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: EtcdDatabaseStatus,
    keepsPrimary: false,
    gather: async (_cluster, reader, { inputs, signal }) => {
      const known = inputs.current?.spec;
      const ask = async (target: TalosTarget): Promise<DatabaseAnswer[]> => {
        const options = { signal, timeoutMs: CALL_MS, isRunning: true };
        const status = await talos.etcdStatus(target, options).catch(() => undefined);
        if (status === undefined) return [];
        return [{
          database: await databaseOf(target, status, known, reader),
          alarms: status.alarms,
        }];
      };
      const targets = await listConnected(inputs.controlPlanes.filter(isEtcdRunning), reader);
      const turn = Math.floor(clock.nowMs() / DATABASE_POLL_MS) % (targets.length || 1);
      const answers = await poll([...targets.slice(turn), ...targets.slice(0, turn)], known, ask);
      return { answers, pollMs: alignedPauseMs(clock.nowMs(), DATABASE_POLL_MS) };
    },
    plan: (_cluster, { bootstrap, controlPlanes, current, answers, pollMs, defragmentation }) =>
      bootstrap?.spec.bootstrapped === true
        ? planDatabaseStatus(
          controlPlanes.map(({ metadata }) => metadata.id),
          current?.spec,
          answers,
          pollMs,
          defragmentation?.spec,
        )
        : { kind: "destroy", reason: "etcd is not bootstrapped" },
  });
}

/** The sizes that a member has reported, with its quota. */
export async function databaseOf(
  { machineId: machine, boot }: TalosTarget,
  { memberId, databaseBytes: sizeBytes = 0, databaseInUseBytes = sizeBytes }: EtcdMemberStatus,
  known: Databases | undefined,
  reader: ReaderOf<typeof DATABASE_INPUTS>,
): Promise<EtcdDatabase> {
  return create(EtcdDatabaseSchema, {
    machine,
    member: memberHex(memberId),
    sizeBytes,
    inUseBytes: databaseInUseBytes,
    ...runningQuotaOf(
      boot,
      known?.databases.find((each) => each.machine === machine),
      await reader.find(ClusterMachineConfigStatus, machine),
    ),
  });
}

async function poll(
  targets: readonly TalosTarget[],
  known: Databases | undefined,
  ask: (target: TalosTarget) => Promise<DatabaseAnswer[]>,
): Promise<DatabaseAnswer[]> {
  const [first, ...others] = targets;
  const [answer] = first === undefined ? [] : await ask(first);
  const isKnown = ({ machineId, boot }: TalosTarget): boolean =>
    known?.databases.some((each) => each.machine === machineId && each.boot === boot) ?? false;
  const isQuiet = answer?.alarms?.length === 0 && targets.every(isKnown) &&
    [answer.database, ...known?.databases ?? []].every((each) =>
      each.sizeBytes < 0.7 * each.quotaBytes && !gainsEnough(each)
    );
  const rest = isQuiet ? [] : await Promise.all(others.map(ask));
  return [answer ?? [], ...rest].flat();
}

/** Stores the answers. While no member knows the alarms, the stored ones stand. */
export function planDatabaseStatus(
  machines: readonly string[],
  current: Databases | undefined,
  answers: readonly DatabaseAnswer[],
  pollMs = DATABASE_POLL_MS,
  attempts?: Attempts,
): Plan<typeof EtcdDatabaseStatus> {
  const databases = machines.flatMap((machine) => {
    const known = current?.databases.find((each) => each.machine === machine);
    const fresh = answers.find(({ database }) => database.machine === machine)?.database;
    if (!fresh || !known) return fresh ?? known ?? [];
    return differs(known, fresh, attempts) ? fresh : known;
  });
  const lists = answers.flatMap(({ alarms }) => alarms ? [alarms] : []);
  const byKey = new Map(
    lists.flat().map(({ memberId, type }) => {
      const member = memberHex(memberId);
      const machine = databases.find((each) => each.member === member)?.machine ?? "";
      return [`${member} ${type}`, create(EtcdAlarmSchema, { type, member, machine })];
    }),
  );
  const alarms = lists.length === 0
    ? current?.alarms ?? []
    : [...byKey.keys()].sort().flatMap((key) => byKey.get(key) ?? []);
  const waiting = findDatabaseProblem({ databases, alarms }, attempts);
  return {
    kind: "write",
    spec: { databases, alarms },
    ...waiting && { waiting },
    retryAfterMs: alarms.length > 0 ? ALARM_POLL_MS : pollMs,
  };
}

/** An idle database changes all the time, so only a change that matters is written to the state. */
function differs(known: EtcdDatabase, fresh: EtcdDatabase, attempts?: Attempts): boolean {
  const isSettled = (database: EtcdDatabase) => wasUseless(attempts?.results ?? [], database);
  const step = Math.min(0.02 * known.quotaBytes, 64 << 20);
  return Math.abs(known.sizeBytes - fresh.sizeBytes) >= step ||
    Math.abs(known.inUseBytes - fresh.inUseBytes) >= step ||
    known.member !== fresh.member || known.boot !== fresh.boot ||
    known.quotaBytes !== fresh.quotaBytes ||
    [isNearQuota, gainsEnough, hasRoom, isSettled].some((test) => test(known) !== test(fresh));
}

/** The most urgent problem of these databases. */
export function findDatabaseProblem(
  { databases, alarms }: Databases,
  attempts?: Attempts,
): Reason | undefined {
  const who = (some: Databases["alarms"]): string =>
    some.map(({ machine, member }) => machine || `member ${member}`).join(", ");
  const other = alarms.filter(({ type }) => type !== NOSPACE);
  if (other[0] !== undefined) return EtcdReason.EtcdCorrupt(other[0].type, who(other));
  const [fullest] = databases.toSorted((a, b) =>
    b.sizeBytes / b.quotaBytes - a.sizeBytes / a.quotaBytes
  );
  if (alarms.length > 0) {
    const sizes = fullest === undefined ? "" : `; ${describeSizes(fullest)}`;
    // The size in use includes old revisions, so only an attempt shows whether space can be freed.
    const { results = [], compactionError = "" } = attempts ?? {};
    const canRecover = !staysFull(results, databases);
    const cause = !canRecover && compactionError !== ""
      ? `; the server cannot compact etcd (${compactionError})`
      : "";
    return EtcdReason.EtcdNoSpace(who(alarms), `${sizes}${cause}`, canRecover);
  }
  return fullest && isNearQuota(fullest)
    ? EtcdReason.EtcdNearQuota(describeSizes(fullest), gainsEnough(fullest))
    : undefined;
}

/** The sizes of a database, for a message. */
export function describeSizes(
  { machine, sizeBytes, inUseBytes, quotaBytes }: EtcdDatabase,
): string {
  return `the database on ${machine} takes ${formatSize(sizeBytes)} of its quota of ` +
    `${formatSize(quotaBytes)}, and ${formatSize(inUseBytes)} is in use`;
}
