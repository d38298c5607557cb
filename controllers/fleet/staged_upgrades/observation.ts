// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the state of a cluster, as far as a staged upgrade needs it. @module */

import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { describeOwner, versionOwnerOf } from "../../../resources/cluster/field_owner.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import {
  type LiveView,
  type Resource,
  type ResourceType,
  writtenMs,
} from "../../../lib/cosi/resource.ts";
import type { Identified } from "../../../lib/cosi/inputs.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import {
  EtcdBackupStatusSpec_Status as BackupStatus,
  TalosUpgradeStatusSpec_Phase as TalosPhase,
} from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdBackupStatus, EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { EtcdBackupStoreStatus } from "../../../resources/backup/backup_store.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { nameOf, withNames } from "../../../resources/cluster/upgrade_summary.ts";
import { findSourcePause, GitSource } from "../../../resources/git_sources/git_source.ts";
import { delegateOf, GitSourceStatus } from "../../../resources/git_sources/git_source_status.ts";
import { managerOf, sourceOfManager } from "../../../resources/git_sources/managed.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import {
  KubernetesRollout,
  KubernetesUpgradeStatus,
} from "../../../resources/kubernetes/upgrade.ts";
import { KubernetesUpgradeManifestStatus } from "../../../resources/kubernetes/manifests.ts";
import { manifestStepOf } from "../../../resources/kubernetes/manifest_step.ts";
import {
  ANNOTATION_BACKUP_REQUEST,
  ANNOTATION_FROM_TEMPLATE,
  ANNOTATION_OUT_OF_SYNC,
  LABEL_CLUSTER,
} from "../../../resources/labels.ts";
import { type Hold, listHolds, passesHold } from "../../../resources/maintenance/hold.ts";
import { ClusterSecretsRotationStatus } from "../../../resources/rotation/rotation.ts";
import {
  isTalosUpgrading,
  TalosUpgradeStatus,
  UpgradeRollout,
} from "../../../resources/talos/talos_version.ts";
import type { Versions } from "../../../resources/talos/upgrade_path.ts";
import type { CheckRun } from "./check_runs.ts";
import { listedNames } from "../../../lib/base/words.ts";
import {
  isPlannedAbsence,
  lacksOnlyPlannedAbsences,
  memberStateOf,
} from "../../../resources/cluster/member_state.ts";
import { EtcdDatabaseStatus, refusesWrites } from "../../../resources/cluster/etcd_database.ts";
import { HOLD_TYPES, peekHolds } from "../../shared/holds.ts";
import { peekClusterChecks } from "../../safety/evidence/cluster_checks.ts";
import { ClusterSurvey } from "../../../resources/risk/cluster_survey.ts";
import type { JobCheck } from "../../../resources/kubernetes/job_checks.ts";
import { listJobChecks } from "../../safety/evidence/job_results.ts";
import { WaitKind } from "../../../proto/gen/batuta/rollout_pb.ts";

/** The types that {@linkcode observeCluster} reads. */
export const OBSERVED_TYPES = [
  ...HOLD_TYPES,
  ...[Cluster, ClusterStatus, ClusterMachineStatus, MachineSetNode],
  ...[EtcdDatabaseStatus, ClusterSecretsRotationStatus],
  ...[EtcdBackupStatus, EtcdBackupStoreStatus, EtcdManualBackup],
  ...[GitSource, GitSourceStatus],
  ...[ClusterSurvey, KubernetesHealthCheck, KubernetesHealthCheckStatus],
  ...[KubernetesRollout, KubernetesUpgradeManifestStatus, KubernetesUpgradeStatus],
  ...[TalosUpgradeStatus, UpgradeRollout],
];

/** The progress of a step that has started. */
export interface Progress {
  /** `error` and `checkFailed` can end by themselves; `failed` is final. */
  readonly kind: "running" | "blocked" | "error" | "checkFailed" | "failed" | "done";
  readonly text?: string;
  /** The objects that still differ after a MANIFESTS step. */
  readonly pending?: readonly string[];
}

/** The configuration of a cluster's machines. */
export interface Rollout {
  readonly total: number;
  /** The machines that do not have their configuration, or have not passed the health gate with it. */
  readonly pending: number;
  /** The machines that have got a new configuration since the given time. */
  readonly changed: number;
  /** Why a configuration cannot be generated or applied. */
  readonly error: string | undefined;
  /** The risk or the untested change that pending machines wait for. */
  readonly risk: string | undefined;
}

/** A staged change in one cluster. */
export interface ChangeObservation {
  /** `edited`: by someone else. `withdrawn`: a git source no longer wants it. */
  content(): "unwritten" | "written" | "edited" | "withdrawn";
  /** It goes first and waits for nothing, because an earlier change has failed or was interrupted. */
  readonly isRepair: boolean;
  /** Whether the generated configurations are known to include the write. */
  readonly isGenerated: boolean;
  /** A machine's failed health gate or rollback, if it was detected since a time. */
  failure(sinceMs: number): string | undefined;
  rollout(sinceMs: number): Rollout;
  /** Whether no probe pod can test the change now. */
  isUntested(): boolean;
  /** Whether the last probes have left anything untested. */
  hasUntestedProbes(): boolean;
}

/** A cluster at one moment. The methods read details only when they are needed. */
export interface Observation {
  readonly versions: Versions;
  /** The git source or other tool that keeps the versions from this staged upgrade. */
  readonly manager: string | undefined;
  readonly isFromTemplate: boolean;
  /** Why the cluster is not ready, apart from machines that are out of service. */
  readonly notReady: string | undefined;
  /** Why no step may start: a lock, a pause, a closed window, a planned absence or another operation. */
  hold(isUrgent?: boolean): string | undefined;
  /** Whether only a user can end that hold. */
  isHeldByUser(): boolean;
  /** Why the cluster's git source lets no step start. */
  sourceHold(): string | undefined;
  /** Present if the staged upgrade rolls out a change of the configuration, and no versions. */
  readonly change?: ChangeObservation;
  /** The progress of the machines toward the cluster's versions. */
  upgrade(): Progress;
  /** The bootstrap manifests that the last Kubernetes upgrade still needs, if any. */
  pendingManifests(): string | undefined;
  /** The backup that was requested since a time; `undefined` if none was. */
  backup(sinceMs: number): Progress | undefined;
  /** The health checks of all forms. The Jobs count only in a round, and a pass only since `sinceMs`. */
  checks(round: string | undefined, sinceMs: number, ignored?: readonly string[]): Progress;
  /** Whether some Job has no result in this round, or the other checks have not run since `sinceMs`. */
  awaitsChecks(round: string | undefined, sinceMs: number): boolean;
  /** The keys of the health checks that had this outcome in their last run. */
  checkKeys(outcome: "passing" | "notPassing"): string[];
  /**
   * The steps that the cluster needs besides its version changes. `backup` is unknown until a server
   * that has started has checked the backup location.
   */
  needs(): { readonly backup: boolean | undefined; readonly checks: boolean };
}

/** Observes a cluster for a staged upgrade; `undefined` if it does not exist or is being deleted. */
export function observeCluster(
  state: StateView,
  name: string,
  nowMs: number,
  upgrade: string,
  lastRun?: CheckRun,
): Observation | undefined {
  const cluster = peekResource(state, Cluster, name);
  if (cluster?.metadata.phase !== "running") return undefined;
  const find = <T extends ResourceType>(type: T) => peekResource(state, type, name);
  const listChecks = () => listJobChecks(state, name);
  const healthChecks = peekClusterChecks(state, name);
  const source = sourceOfManager(managerOf(cluster.metadata) ?? "") ?? "";
  const delegate = delegateOf(peekResource(state, GitSourceStatus, source)?.spec, name);
  const holds = () => listHolds(peekHolds(state, name), "startOperation", { nowMs });
  const owner = versionOwnerOf(cluster.metadata, upgrade, delegate);
  return {
    versions: cluster.spec,
    manager: owner && owner.kind !== "staged upgrade" ? describeOwner(owner) : undefined,
    isFromTemplate: ANNOTATION_FROM_TEMPLATE in cluster.metadata.annotations,
    notReady: whyNotReady(state, name),
    hold: (isUrgent) =>
      holds().find(({ kind }) => !isUrgent || !passesHold(false, kind))?.blocker.message ??
        (find(ClusterSecretsRotationStatus)?.spec.phase ? "a CA rotation is running" : undefined) ??
        describeLockedMachines(state, name) ?? describeOutOfService(state, name, isPlannedAbsence),
    isHeldByUser() {
      const needsUser = ({ kind, untilMs }: Hold) =>
        kind !== "etcdRestore" && untilMs === undefined;
      return holds().some(needsUser) || describeLockedMachines(state, name) !== undefined;
    },
    sourceHold: () => describeStoppedSource(state, source, nowMs),
    upgrade: () =>
      withOutOfService(
        state,
        name,
        talosProgress(state, cluster) ?? kubernetesProgress(state, cluster),
      ),
    pendingManifests: () =>
      manifestStepOf(find(KubernetesUpgradeStatus)) === "pending"
        ? find(KubernetesUpgradeManifestStatus)?.metadata.annotations[ANNOTATION_OUT_OF_SYNC]
        : undefined,
    backup: (sinceMs) => backupProgress(find(EtcdManualBackup), find(EtcdBackupStatus), sinceMs),
    checks: (round, sinceMs, ignored = []) => {
      const parts = [
        ...round === undefined
          ? []
          : [jobsProgress(listChecks().filter(({ key }) => !ignored.includes(key)), round)],
        ...healthChecks === undefined ? [] : [runProgress(lastRun, sinceMs, ignored)],
      ];
      const progress: Progress = parts.find(({ kind }) => kind === "checkFailed") ??
        parts.findLast(({ kind }) => kind !== "done") ?? { kind: "done" };
      return withOutOfService(state, name, progress);
    },
    awaitsChecks: (round, sinceMs) =>
      listChecks().some((check) => lacksResult(check, round)) ||
      healthChecks !== undefined && (lastRun?.startedMs ?? 0) < sinceMs,
    checkKeys: (outcome) => {
      const others = (lastRun?.outcomes ?? []).map(({ key, problem }) => ({
        key,
        isPassing: !problem,
      }));
      const jobs = listChecks().filter(({ isPassing, failure }) => isPassing || failure !== "");
      return [...others, ...jobs].filter(({ isPassing }) => isPassing === (outcome === "passing"))
        .map(({ key }) => key);
    },
    needs: () => ({
      backup: listResources(state, EtcdBackupStoreStatus)
        .map(({ spec }) => spec.configurationName !== "disabled")[0],
      checks: listChecks().length > 0 || healthChecks !== undefined,
    }),
  };
}

/** An invalid commit may be an attempt to revert the versions. */
function describeStoppedSource(
  state: StateView,
  source: string,
  nowMs: number,
): string | undefined {
  if (findSourcePause(peekResource(state, GitSource, source)?.spec, nowMs)) {
    return `git source ${source} is suspended`;
  }
  if (!peekResource(state, GitSourceStatus, source)?.spec.isCommitInvalid) return undefined;
  return `the latest commit of git source ${source} is invalid`;
}

/** The resources with the label of a cluster. */
export function viewOf(state: StateView, cluster: string): LiveView {
  return (type) =>
    new Map(
      listResources(state, type, { [LABEL_CLUSTER]: cluster })
        .map((each) => [each.metadata.id, each]),
    );
}

/** An ordinary upgrade leaves a locked machine behind, by one more version with every step. */
function describeLockedMachines(state: StateView, cluster: string): string | undefined {
  const locked = listResources(state, MachineSetNode, { [LABEL_CLUSTER]: cluster })
    .filter(({ metadata }) => machineLockOf(metadata) !== undefined);
  return describeMachines(viewOf(state, cluster), locked, "locked");
}

function describeOutOfService(
  state: StateView,
  cluster: string,
  counts: typeof isPlannedAbsence,
): string | undefined {
  const members = listResources(state, ClusterMachineStatus, { [LABEL_CLUSTER]: cluster });
  return describeMachines(viewOf(state, cluster), members.filter(counts), "out of service");
}

function describeMachines(
  view: LiveView,
  machines: readonly Identified[],
  condition: string,
): string | undefined {
  if (machines.length === 0) return undefined;
  const names = machines.map(({ metadata: { id } }, at) => at < 3 ? nameOf(view, id) : id);
  return `${listedNames(names)} ${machines.length === 1 ? "is" : "are"} ${condition}`;
}

/** Names the machines out of service in a wait. Their drain may fail a health check, which then only waits. */
function withOutOfService(state: StateView, cluster: string, progress: Progress): Progress {
  if (progress.kind !== "blocked" && progress.kind !== "checkFailed") return progress;
  const cause = describeOutOfService(
    state,
    cluster,
    (member) => memberStateOf(member) === "outOfService",
  );
  return cause === undefined ? progress : { kind: "blocked", text: `${cause}; ${progress.text}` };
}

function whyNotReady(state: StateView, cluster: string): string | undefined {
  const status = peekResource(state, ClusterStatus, cluster);
  if (status?.spec.ready) return undefined;
  if (!status?.spec.hasConnectedControlPlanes) return "no control plane is connected";
  const members = listResources(state, ClusterMachineStatus, { [LABEL_CLUSTER]: cluster });
  if (lacksOnlyPlannedAbsences(status, members)) {
    return refusesWrites(peekResource(state, EtcdDatabaseStatus, cluster))
      ? "etcd refuses writes"
      : undefined;
  }
  const { healthy = 0, total = 0 } = status.spec.machines ?? {};
  return healthy < total
    ? `only ${healthy} of ${total} machines are ready`
    : "the cluster is not ready";
}

const WAITS: Readonly<Record<WaitKind, Progress["kind"]>> = {
  [WaitKind.NONE]: "running",
  [WaitKind.BLOCKED]: "blocked",
  [WaitKind.CHECK_FAILED]: "checkFailed",
  [WaitKind.FAILED]: "error",
};

function talosProgress(state: StateView, cluster: Resource<typeof Cluster>): Progress | undefined {
  const { id } = cluster.metadata;
  const status = peekResource(state, TalosUpgradeStatus, id);
  if (status === undefined) return { kind: "running", text: "starting" };
  const view = viewOf(state, id);
  const { phase, error, step, status: count } = status.spec;
  if (!isTalosUpgrading(cluster, status)) {
    // The status of a finished upgrade names the machines that it has left behind.
    return count === "" ? undefined : { kind: "blocked", text: withNames(view, count) };
  }
  if (phase === TalosPhase.Failed) return { kind: "error", text: withNames(view, error) };
  const text = phase === TalosPhase.Done ? "starting" : withNames(view, `${count}; ${step}`);
  return { kind: WAITS[peekResource(state, UpgradeRollout, id)?.spec.wait ?? WaitKind.NONE], text };
}

function kubernetesProgress(state: StateView, cluster: Resource<typeof Cluster>): Progress {
  const wanted = cluster.spec.kubernetesVersion;
  const rollout = peekResource(state, KubernetesRollout, cluster.metadata.id)?.spec;
  if (rollout?.target !== wanted) return { kind: "running", text: "starting" };
  const { version, activity, reason, error } = rollout;
  if (error !== "") return { kind: "error", text: error };
  if (version === wanted && activity === "") {
    return reason === "" ? { kind: "done" } : { kind: "blocked", text: reason };
  }
  return { kind: "running", text: [activity, reason].filter(Boolean).join(": ") };
}

function backupProgress(
  request: Resource<typeof EtcdManualBackup> | undefined,
  status: Resource<typeof EtcdBackupStatus> | undefined,
  sinceMs: number,
): Progress | undefined {
  if (request === undefined || writtenMs(request.metadata) < sinceMs) return undefined;
  const isTaken = Number(status?.metadata.annotations[ANNOTATION_BACKUP_REQUEST]) >= sinceMs;
  if (!status || !isTaken || status.spec.status === BackupStatus.Running) {
    return { kind: "running" };
  }
  return status.spec.status === BackupStatus.Error
    ? { kind: "failed", text: status.spec.error }
    : { kind: "done" };
}

function runProgress(
  run: CheckRun | undefined,
  sinceMs: number,
  ignored: readonly string[],
): Progress {
  const judged = run?.outcomes.filter(({ key }) => !ignored.includes(key)) ?? [];
  const worst = judged.find(({ hasFailed }) => hasFailed) ?? judged.find(({ problem }) => problem);
  if (worst?.problem) {
    return { kind: worst.hasFailed ? "checkFailed" : "blocked", text: worst.problem };
  }
  if (judged.some(({ awaitsSamples }) => awaitsSamples)) {
    return { kind: "running", text: "waiting for new samples" };
  }
  return { kind: run !== undefined && run.startedMs >= sinceMs ? "done" : "running" };
}

function jobsProgress(checks: readonly JobCheck[], round: string): Progress {
  const current = checks.filter((check) => check.round === round);
  const failing = current.find(({ failure }) => failure !== "");
  if (failing) return { kind: "checkFailed", text: `"${failing.name}" fails: ${failing.failure}` };
  return {
    kind: current.filter(({ isPassing }) => isPassing).length === checks.length
      ? "done"
      : "running",
  };
}

/** The round of a waiting drain goes first, and lasts while a Job fails. So a failure in it counts too. */
function lacksResult(check: JobCheck, round: string | undefined): boolean {
  const failsNow = check.round !== undefined && check.failure !== "";
  return !failsNow && !(check.isPassing && check.round === round);
}
