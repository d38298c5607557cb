// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Validates requests to restore or recover a cluster's etcd, and runs the accepted requests.
 *
 * @module
 */

import { create } from "@bufbuild/protobuf";
import { timestampFromMs } from "@bufbuild/protobuf/wkt";
import { formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  type ActOptions,
  type FactsOf,
  type GatherOptions,
  many,
  one,
  quiet,
  type ReaderOf,
  unread,
} from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  EtcdRecoveryAnswerSchema,
  type EtcdRecoverySpec,
  EtcdRecoveryStatusSpec_Phase as Phase,
} from "../../../proto/gen/batuta/recovery_pb.ts";
import {
  EtcdRecovery,
  EtcdRecoveryStatus,
  safetyCopiesOf,
} from "../../../resources/backup/etcd_recovery.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterBootstrapStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { TalosSessionStatus } from "../../../resources/talos/talos_session.ts";
import { restoreAdviceOf } from "../../../resources/backup/restore_options.ts";
import { answerRequest, type RequestFacts } from "./recovery_answer.ts";
import { isOpen, planRecovery, type RecoveryAction } from "./recovery_plan.ts";
import {
  BACKUP_TARGET,
  type BackupPorts,
  openBackupTarget,
  saveMember,
  TRANSFER_MS,
} from "./backup_target.ts";
import {
  type ListedMachine,
  listMachines,
  MACHINE_SOURCES,
  type ReachableMachine,
  restartKubelets,
  survey,
} from "./survey.ts";
import { clear } from "../../safety/guards/guards.ts";
import {
  describePinnedVolumes,
  PINNED_VOLUME_INPUTS,
  type VolumePort,
} from "../../shared/pinned_volumes.ts";

const INPUTS = {
  request: one(EtcdRecovery),
  current: one(EtcdRecoveryStatus),
  backupTarget: BACKUP_TARGET,
  bootstrap: quiet(one(ClusterBootstrapStatus)),
  sessions: unread(many(TalosSessionStatus, LABEL_CLUSTER)),
  sources: MACHINE_SOURCES,
  ...PINNED_VOLUME_INPUTS,
};

type RecoveryPorts = BackupPorts & { readonly kubernetes: VolumePort };

const MAX_SAFETY_COPIES = 100;

interface Gathered extends RequestFacts {
  /** A request that has not been validated yet. */
  readonly asked: EtcdRecoverySpec | undefined;
  readonly workers: readonly ListedMachine[];
  readonly nowMs: number;
}

type RecoveryFacts = FactsOf<typeof INPUTS> & Gathered;

export function etcdRecoveryStatusController(ports: RecoveryPorts): Controller {
  return defineController({
    name: "backup.EtcdRecoveryStatusController",
    primary: Cluster,
    inputs: INPUTS,
    output: EtcdRecoveryStatus,
    actTimeoutMs: TRANSFER_MS,
    gather: ({ metadata }, reader, options) => gather(ports, metadata.id, reader, options),
    plan: planEtcdRecoveryStatus,
    act: (cluster, action, options) => act(ports, cluster, action, options),
  });
}

async function gather(
  ports: RecoveryPorts,
  cluster: string,
  reader: ReaderOf<typeof INPUTS>,
  options: GatherOptions<typeof INPUTS>,
): Promise<Gathered> {
  const { request, current, backupTarget, bootstrap } = options.inputs;
  const isNew = request?.metadata.phase === "running" &&
    request.spec.request !== current?.spec.answer?.request;
  const asked = isNew ? request.spec : undefined;
  const stale = current?.spec.stale ?? [];
  const known = {
    asked,
    stale,
    run: current?.spec,
    isBootstrapped: bootstrap?.spec.bootstrapped === true,
  };
  if (backupTarget === undefined || !isNew && !(current && isOpen(current.spec))) {
    return { ...known, seen: [], workers: [], nowMs: 0 };
  }
  const { signal } = options;
  const tryStore = async ({ snapshot }: EtcdRecoverySpec) => {
    const [archive, owner] = openBackupTarget(ports, backupTarget);
    return {
      header: snapshot === ""
        ? void await archive.check(signal)
        : await archive.verify(owner, snapshot, signal),
    };
  };
  const stored = asked &&
    await tryStore(asked).catch((error) => ({ storeError: formatError(error) }));
  const machines = await listMachines(cluster, "controlPlanes", reader);
  const volumes = asked &&
    await describePinnedVolumes(ports.kubernetes, cluster, machines.map(({ id }) => id), reader);
  const isUnderWay = current !== undefined && current.spec.phase < Phase.DONE;
  const off = (current?.spec.without ?? [])
    .filter((id) => current?.spec.phase === Phase.SAVING || stale.includes(id));
  const excused = asked?.without ?? (isUnderWay ? off : []);
  const ask = (isStale: boolean) =>
    survey(
      ports.etcdDisk,
      machines.filter(({ id }) => stale.includes(id) === isStale),
      signal,
      excused,
    );
  // Stale machines are inspected first: if one has data because it rejoined, member lists read
  // later include it.
  const [before, after] = [await ask(true), await ask(false)];
  const workers = current?.spec.phase === Phase.RESTORING
    ? await listMachines(cluster, "workers", reader)
    : [];
  return {
    ...known,
    ...stored,
    volumes,
    seen: [...after, ...before],
    workers,
    nowMs: ports.clock.nowMs(),
  };
}

function planEtcdRecoveryStatus(
  cluster: Resource<typeof Cluster>,
  facts: RecoveryFacts,
): Plan<typeof EtcdRecoveryStatus, RecoveryAction> {
  const { asked, current, seen, backupTarget, nowMs } = facts;
  if (asked === undefined && current === undefined) {
    return { kind: "destroy", reason: "no recovery was asked for" };
  }
  if (backupTarget === undefined) {
    return wait(ClusterReason.WaitingForDependency("the cluster's backup encryption key"));
  }
  const write = { kind: "write", labels: { [LABEL_CLUSTER]: cluster.metadata.id } } as const;
  if (asked === undefined) {
    return current && isOpen(current.spec)
      ? { ...write, ...planRecovery(current.spec, seen, nowMs) }
      : { ...write, spec: current?.spec ?? {} };
  }
  const { source, ...judged } = answerRequest(cluster, asked, facts);
  const answer = create(EtcdRecoveryAnswerSchema, judged.answer);
  if (asked.dryRun || answer.isRunning || answer.problems.length > 0) {
    return { ...write, spec: current ? { ...current.spec, answer } : { answer }, retryAfterMs: 0 };
  }
  const spec = {
    answer,
    phase: Phase.SAVING,
    started: timestampFromMs(nowMs),
    snapshot: asked.snapshot,
    isLatest: asked.isLatest,
    namesButtons: asked.namesButtons,
    source,
    without: seen.filter(({ state }) => state === "away").map(({ id }) => id),
    stale: [...facts.stale],
    earlierSaved: safetyCopiesOf(current).slice(-MAX_SAFETY_COPIES),
  };
  return { ...write, spec, retryAfterMs: 0 };
}

async function act(
  ports: BackupPorts,
  cluster: Resource<typeof Cluster>,
  action: RecoveryAction,
  { facts: { backupTarget, current, workers, stale }, signal }: ActOptions<RecoveryFacts>,
) {
  const { etcdDisk } = ports;
  const snapshot = current?.spec.snapshot ?? "";
  if (action.kind === "restartKubelets") {
    return { missedKubelets: await restartKubelets(etcdDisk, workers, signal) };
  }
  const cleared = ({ target, doubt }: ReachableMachine) =>
    clear(target, { operation: "restoreEtcd" }, { identity: doubt });
  const wipe = async (machines: readonly ReachableMachine[]): Promise<undefined> => {
    // All resets must have returned before the machines are inspected again.
    const calls = machines.map(cleared).map((target) => etcdDisk.wipe(target, signal));
    await Promise.allSettled(calls);
    await Promise.all(calls);
  };
  if (action.kind === "wipe") return await wipe(action.machines);
  if (action.kind === "leave") {
    return await etcdDisk.leave(cleared(action.machine), signal).catch((error) => {
      if (signal.aborted || action.wipeOnFailure.length === 0) throw error;
      return wipe(action.wipeOnFailure);
    });
  }
  const [archive, owner] = openBackupTarget(ports, backupTarget);
  if (action.kind === "restore") {
    return await etcdDisk.recover(
      action.machine.target,
      archive.read(owner, snapshot, signal),
      signal,
    );
  }
  try {
    const { name } = await saveMember(ports, cluster, backupTarget, action.machine, signal, {
      isSafetyCopy: true,
    });
    // A backup that was running when the request arrived may have deleted this snapshot as expired.
    if (snapshot !== "") await archive.verify(owner, snapshot, signal);
    return { saved: name, snapshot: snapshot || name };
  } catch (error) {
    signal.throwIfAborted();
    const advice = restoreAdviceOf(current?.spec ?? {});
    const way = snapshot === ""
      ? `use ${advice.source} to choose another member`
      : `${advice.noCopy} to continue without saving the current data`;
    return {
      phase: Phase.ABANDONED,
      stale: [...stale],
      reason: `${formatError(error)}; nothing was changed (${way})`,
    };
  }
}
