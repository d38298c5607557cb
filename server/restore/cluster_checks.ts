// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compares a cluster's members, etcd members and Nodes with the restored state, and ends its pause. @module */

import { withEtcdMutex } from "../../controllers/safety/etcd/mutex.ts";
import { memberHex } from "../../controllers/safety/etcd/survey.ts";
import { findKubernetesTarget } from "../../controllers/shared/kubernetes_target.ts";
import { CodedError, formatError } from "../../lib/base/errors.ts";
import { createKeyedLock } from "../../lib/base/keyed_lock.ts";
import {
  describeUnknownCordon,
  findLiftedCordons,
  hasRecordedDrain,
  isCordonOfRemoval,
  isCordonTakenOver,
  listCordoned,
} from "./cordons.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import {
  listResources,
  peekResource,
  removeResource,
  type StateView,
} from "../../lib/cosi/typed.ts";
import {
  MachineRestoreCheckSpec_Answer as Answer,
  type RestoreCheckSpec,
  type RestoredNames,
} from "../../proto/gen/batuta/durability_pb.ts";
import {
  isUnlisted,
  MachineRestoreCheck,
  RestoreCheck,
} from "../../resources/backup/restore_check.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine, ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterBootstrapStatus } from "../../resources/cluster/cluster_statuses.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";
import { findHold } from "../../resources/maintenance/hold.ts";
import { editCheck, ownPause, recordDifferences, setPause } from "./check_store.ts";
import { MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import { correctStage } from "./stale_stage.ts";
import { findDifferences } from "./differences.ts";
import { getMemberTarget, readBack, type RestoreCheckOptions } from "./read_back.ts";
import { describeLeftEtcd, describeUnresolved, listUnlisted } from "./unresolved.ts";

const ROUND_MS = 2_000;
/** A check lasts as long as a machine is unreachable, and so may outlive its pause by days. */
const RESUMED_ROUND_MS = 10_000;
const READS_AT_ONCE = 8;

/** Runs one round of a check, and returns the delay before the next one. */
export async function continueClusterCheck(
  id: string,
  options: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<number | undefined> {
  const { state, clock, log } = options;
  if (peekResource(state, RestoreCheck, id) === undefined) return;
  if (peekResource(state, Cluster, id)?.metadata.phase !== "running") {
    return void await removeResource(state, RestoreCheck, id);
  }
  const before = await editCheck(state, id, (spec) => {
    const maintenance = peekResource(state, ClusterMaintenance, id)?.spec;
    const hold = findHold({ maintenance }, "request", { nowMs: clock.nowMs() });
    spec.isResumed ||= hold?.kind !== "pause";
    spec.pending = listPending(state, id, spec.pending);
  });
  const errors = await compareMembers(id, before.pending, options, signal);
  const compared = new Set(before.pending.filter((machine) => !(machine in errors)));
  const hasEtcd = peekResource(state, ClusterBootstrapStatus, id)?.spec.bootstrapped === true;
  const [members, nodes] = hasEtcd
    ? await Promise.all([listEtcdMembers(id, options, signal), listNodes(id, options, signal)])
    : [[], []];
  signal.throwIfAborted();
  const isFirstList = !before.nodes?.isListed;
  // After a resume, this server uncordons nodes itself. It records its own cordons beforehand.
  if (nodes !== undefined && !before.isResumed && (compared.size > 0 || isFirstList)) {
    await recordDifferences(state, id, findLiftedCordons(state, id, nodes));
  }
  const after = await editCheck(state, id, (spec) => {
    spec.pending = listPending(state, id, spec.pending.filter((machine) => !compared.has(machine)));
    spec.errors = errors;
    if (nodes !== undefined) {
      spec.cordoned = listCordoned(state, id, nodes).filter((machine) =>
        spec.cordoned.includes(machine)
          ? !isCordonTakenOver(state, machine)
          : (isFirstList || compared.has(machine)) && !hasRecordedDrain(state, machine)
      );
    }
    const identities = listResources(state, ClusterMachineIdentity, { [LABEL_CLUSTER]: id });
    compareNames(
      spec.etcdMembers,
      members,
      identities.map(({ spec }) => memberHex(spec.etcdMemberId)),
    );
    compareNames(
      spec.nodes,
      nodes?.map(({ name }) => name),
      identities.map(({ spec }) => spec.nodename),
    );
    updateUnresolved(state, id, spec, members ?? []);
  });
  for (const reason of new Set(after.differences).difference(new Set(before.differences))) {
    log.warn(
      "cluster differs from the restored state (the server's database, restored from a backup)",
      { id, reason },
    );
  }
  await withEtcdMutex(state, id, () => conclude(state, id));
  return after.isResumed ? RESUMED_ROUND_MS : ROUND_MS;
}

/** The machines that must not be changed. One in maintenance mode has nothing to compare. */
function listPending(state: StateView, cluster: string, earlier: readonly string[]): string[] {
  const labels = { [LABEL_CLUSTER]: cluster };
  const wasPending = new Set(earlier);
  const members = listResources(state, ClusterMachine, labels).filter(({ metadata: { id } }) => {
    const check = peekResource(state, MachineRestoreCheck, id);
    return check === undefined ? wasPending.has(id) : check.spec.answer !== Answer.MAINTENANCE;
  });
  const joining = listResources(state, MachineRestoreCheck, labels)
    .filter(({ spec }) => spec.readoptInto !== "" || spec.allocation !== "");
  return [...new Set([...members, ...joining].map(({ metadata }) => metadata.id))];
}

/** Reads machines concurrently, records their differences sequentially, and returns the errors. */
async function compareMembers(
  cluster: string,
  machines: readonly string[],
  options: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<Record<string, string>> {
  const { state } = options;
  const errors: Record<string, string> = {};
  const inTurn = createKeyedLock(READS_AT_ONCE);
  const alone = createKeyedLock();
  const compare = async (id: string): Promise<void> => {
    signal.throwIfAborted();
    requireAnswer(state, cluster, id);
    const snapshot = peekResource(state, MachineStatusSnapshot, id);
    const read = await readBack(state, options, id, signal);
    await correctStage(state, id, snapshot, read.config === undefined);
    await alone(
      cluster,
      () => recordDifferences(state, cluster, findDifferences(state, cluster, read)),
    );
    await removeResource(state, MachineRestoreCheck, id);
  };
  await Promise.all(
    machines.map((id) =>
      inTurn(cluster, () => compare(id)).catch((error) => void (errors[id] = formatError(error)))
    ),
  );
  signal.throwIfAborted();
  return errors;
}

/** Throws unless the machine has answered as the member that the state lists. */
function requireAnswer(state: StateView, cluster: string, id: string): void {
  getMemberTarget(state, id);
  const check = peekResource(state, MachineRestoreCheck, id)?.spec;
  if (check === undefined) return;
  const member = peekResource(state, ClusterMachine, id)?.metadata;
  if (check.cluster !== cluster || isUnlisted(check, member)) {
    throw new CodedError(
      "unavailable",
      check.error || "The machine has not answered in the role that the restored state lists",
    );
  }
  // The bootstrap controller learns from the machine's check that etcd runs.
  if (
    check.etcdMemberId !== 0n &&
    !peekResource(state, ClusterBootstrapStatus, cluster)?.spec.bootstrapped
  ) {
    throw new CodedError("unavailable", "The machine's etcd is not recorded yet");
  }
}

/** The answer of the first control plane that gives one. */
async function listEtcdMembers(
  cluster: string,
  { state, talos }: RestoreCheckOptions,
  signal: AbortSignal,
): Promise<string[] | undefined> {
  const labels = { [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" };
  for (const { metadata: { id } } of listResources(state, ClusterMachine, labels)) {
    if (peekResource(state, MachineRestoreCheck, id) !== undefined) continue;
    const members = await Promise.try(() =>
      talos.etcdMembers(getMemberTarget(state, id), { signal })
    ).catch(() => []);
    if (members.length > 0) return members.map(({ id }) => memberHex(id));
  }
}

async function listNodes(
  cluster: string,
  { state, kubernetes }: RestoreCheckOptions,
  signal: AbortSignal,
) {
  const target = await findKubernetesTarget(cluster, {
    find: (type, id) => Promise.resolve(peekResource(state, type, id)),
  });
  return target && await kubernetes.listNodes(target, { signal }).catch(() => undefined);
}

/** @param listed Absent if the cluster has not answered in this round. */
function compareNames(
  names: RestoredNames | undefined,
  listed: readonly string[] | undefined,
  ofMachines: readonly string[],
): void {
  if (names === undefined) return;
  const known = new Set([...names.known, ...ofMachines]);
  names.known = [...known];
  names.unknown = (listed ?? names.unknown).filter((name) => !known.has(name));
  names.isListed ||= listed !== undefined;
}

function updateUnresolved(
  state: StateView,
  cluster: string,
  spec: RestoreCheckSpec,
  members: readonly string[],
): void {
  const unlisted = listUnlisted(state, cluster);
  spec.unlisted = unlisted.map(({ metadata }) => metadata.id);
  spec.hasUnlistedEtcdMember = unlisted.some(({ spec }) => spec.etcdMemberId !== 0n);
  const recorded = new Set(spec.differences).difference(new Set(spec.unresolved));
  spec.unresolved = [
    ...spec.cordoned.filter((machine) => !isCordonOfRemoval(state, machine)).map((machine) =>
      describeUnknownCordon(state, cluster, machine)
    ),
    ...describeUnresolved(state, cluster, spec),
    ...describeLeftEtcd(state, cluster, members),
  ];
  spec.differences = [...recorded, ...spec.unresolved];
}

/** A cluster without its API is not kept paused: every reboot and wipe reads the cordon again. */
async function conclude(state: StateCore, id: string): Promise<void> {
  const spec = peekResource(state, RestoreCheck, id)?.spec;
  if (spec === undefined) return;
  const pause = peekResource(state, ClusterMaintenance, id)?.spec.pause;
  const ownsPause = spec.ownsPause && pause?.isAutomatic === true;
  const hasDifferences = spec.differences.length > 0;
  const wanted = ownPause(id, hasDifferences);
  const isOpen = [spec.pending, spec.unresolved, spec.unlisted].some(({ length }) => length > 0);
  if (isOpen || hasDifferences && pause !== undefined) {
    if (ownsPause && pause.reason !== wanted.reason) await setPause(state, id, wanted);
    return;
  }
  if (ownsPause) await setPause(state, id, undefined);
  if (spec.nodes?.isListed && spec.cordoned.length === 0) {
    await removeResource(state, RestoreCheck, id);
  }
}
