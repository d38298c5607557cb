// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans each StagedUpgradeConfig, and starts its steps with the permissions of its account.
 *
 * - A cluster is in at most one staged upgrade: they are reconciled one at a time, and a new plan
 *   is checked against all stored statuses.
 * - No step starts after an acknowledged pause. A command is acknowledged only by the status, and
 *   the write of a step is dropped if the spec has changed since it was planned.
 * - A cluster's place within the concurrency limit is stored before its first step.
 *
 * @module
 */

import { clone, create, equals } from "@bufbuild/protobuf";
import { momentOf } from "../../../lib/base/listening.ts";
import { type Clock, withoutJumpMs } from "../../../lib/base/clock.ts";
import { CodedError, codeOf, formatError } from "../../../lib/base/errors.ts";
import type { Reason } from "../../../lib/base/reason.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import {
  CLOCK_JUMP,
  every,
  type FactsOf,
  type Found,
  onDemand,
  one,
} from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { draftOf, newMetadata, peekResource } from "../../../lib/cosi/typed.ts";
import {
  type StagedChange,
  type StagedCluster,
  StagedCluster_State as State,
  StagedUpgradeCommandSpec_Verb as Verb,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { type Role, satisfies } from "../../../resources/auth/roles.ts";
import { EtcdManualBackup } from "../../../resources/backup/etcd_backups.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import { ProgressDeadlineStatus } from "../../../resources/rollout/rollout.ts";
import {
  planChanges,
  settingsOf,
  StagedUpgradeCommand,
  StagedUpgradeConfig,
} from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import {
  hasEnded,
  isUnderWay,
  StagedManifestSync,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { requireUpToDate } from "../../../resources/staged_upgrades/summary.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import type { Actor, ChangePort } from "../../shared/change_port.ts";
import { findUnobserved, OBSERVED_SOURCES } from "../../shared/observed.ts";
import type { CheckPorts } from "../../safety/evidence/shared_checks.ts";
import type { ConfigPatch } from "../../../resources/config/config_patch.ts";
import { StagedWrites } from "../../../resources/staged_upgrades/staged_writes.ts";
import { type StagedWrite, writesByCluster } from "./writes.ts";
import { CHANGE_TYPES, GENERATOR_SOURCES, isGenerated, withChange } from "./change_observation.ts";
import { awaitSource, writeChange } from "./change_step.ts";
import { CHECK_RUN_SOURCES, type CheckRun, createCheckRunner } from "./check_runs.ts";
import { reportBlocker, setReason, setState } from "./cluster_progress.ts";
import { control, endExpiredPause } from "./controls.ts";
import { isDeadlineExceeded } from "./deadline.ts";
import { observeCluster, OBSERVED_TYPES } from "./observation.ts";
import { createPathFinder } from "./plan.ts";
import { advanceUpgrade } from "./progress.ts";
import { newPlan, type PlanFacts, requireOperator } from "./selection.ts";

/** The dependencies of staged upgrades. */
export interface StagedUpgradePorts extends CheckPorts {
  readonly clock: Clock;
  readonly changes: ChangePort;
  readonly patchText: (patch: Resource<typeof ConfigPatch>) => string;
  /** Starts a sync of a git source. */
  readonly gitSources: {
    readonly requests: { readonly wake?: ((source: string) => void) | undefined };
  };
}

const INPUTS = {
  current: one(StagedUpgrade),
  clockJumpMs: CLOCK_JUMP,
  command: one(StagedUpgradeCommand),
  manifests: one(StagedManifestSync),
  offers: every(OfferedTalosVersion),
  observed: OBSERVED_SOURCES,
  checks: CHECK_RUN_SOURCES,
  generator: GENERATOR_SOURCES,
  state: onDemand(...OBSERVED_TYPES, ...CHANGE_TYPES, ProgressDeadlineStatus),
};

type Upgrade = Resource<typeof StagedUpgradeConfig>;
type Facts = FactsOf<typeof INPUTS> & PlanFacts & {
  readonly isObserved: boolean;
  readonly checkRuns: ReadonlyMap<string, CheckRun>;
  readonly generated: ReadonlySet<string>;
  readonly writes: ReadonlyMap<string, StagedWrite>;
};

/** The entries of a status whose current step starts, and the Clusters that the plan saw. */
interface Steps {
  readonly status: StagedUpgradeSpec;
  readonly due: readonly (readonly [StagedCluster, Found<typeof Cluster>])[];
}

/** The clusters are polled, because a busy fleet would otherwise requeue the item constantly. */
const POLL_MS = 1_000;
/** The error codes with which a step is refused. Other errors are retried. */
const REFUSALS = ["invalidArgument", "failedPrecondition", "permissionDenied", "unauthenticated"];

/** @param hasConfigs Whether the generated configurations of a cluster include its patches. */
export function stagedUpgradeController(
  ports: StagedUpgradePorts,
  hasConfigs = isGenerated,
): Controller {
  const { clock, changes } = ports;
  const runChecks = createCheckRunner(ports);
  const observed = new Set<string>();
  /** By cluster, the time of the last write that has reached the generated configurations. */
  const generatedMs = new Map<string, number>();
  return defineController({
    name: "upgrade.StagedUpgradeController",
    primary: StagedUpgradeConfig,
    inputs: INPUTS,
    output: StagedUpgrade,
    concurrency: 1,
    isEager: true,
    gather: async (
      { metadata, spec: { runAs, change } },
      reader,
      { inputs: { current, state }, signal },
    ) => {
      let isObserved = true;
      for (const { name, state } of current?.spec.clusters ?? []) {
        if (state === State.SKIPPED || observed.has(name)) continue;
        if ((await findUnobserved(reader, name)).length === 0) observed.add(name);
        else isObserved = false;
      }
      const may = (role: Role, cluster: string) =>
        satisfies(changes.roleOf(runAs, cluster) ?? "None", role);
      const checkRuns = await runChecks(current?.spec, reader, signal);
      const generated = new Set<string>();
      for (const cluster of current?.spec.clusters ?? []) {
        const { name, writtenMs, stepStartedMs } = cluster;
        if (cluster.state !== State.UPGRADING || writtenMs === 0 || stepStartedMs === 0) continue;
        if (
          generatedMs.get(name) === writtenMs || await hasConfigs(name, reader, ports.patchText)
        ) {
          generatedMs.set(name, writtenMs);
          generated.add(name);
        }
      }
      const writes = writesByCluster(change, peekResource(state, StagedWrites, metadata.id)?.spec);
      return { isObserved, checkRuns, generated, writes, may, ...momentOf(clock) };
    },
    plan: planUpgrade,
    act: async (upgrade, { status, due }, { facts, signal }) => {
      await Promise.all(due.map(async ([entry, cluster]) => {
        const actor = actorOf(upgrade, entry.name, facts, signal);
        try {
          const context = { ...facts, changes, actor };
          if (cluster !== undefined) await startStep(entry, cluster, context, upgrade.spec.change);
        } catch (error) {
          signal.throwIfAborted();
          noteError(entry, error, facts.nowMs);
        }
      }));
      const source = upgrade.spec.change?.gitSource;
      if (source && due.some(([{ step }]) => step === 0)) ports.gitSources.requests.wake?.(source);
      return { clusters: status.clusters };
    },
  });
}

/** The stored status, after the changes of the spec and the last command. */
function followRequests({ spec }: Upgrade, { current, command, nowMs, clockJumpMs }: Facts) {
  const { schema } = StagedUpgrade;
  const status = current ? clone(schema, current.spec) : create(schema);
  const settings = settingsOf(spec);
  if (planChanges(settings, status.settings).length === 0) status.settings = settings;
  else if (!isUnderWay(status)) {
    Object.assign(status, { settings, waves: [], clusters: [], createdMs: nowMs, finishedMs: 0 });
    if (status.phase !== Phase.PAUSED) status.phase = Phase.RUNNING;
  }
  status.account = spec.runAs?.name ?? "";
  status.userId = spec.runAs?.userId ?? "";
  const bySpec = { actor: "spec.paused", cluster: "" };
  if (status.observedPaused && !spec.paused) {
    control(status, { ...bySpec, verb: Verb.RESUME }, nowMs);
  }
  if (command && command.spec.id !== status.observedCommand) {
    // Without a status, any command but a restore's pause is left from a deleted staged upgrade.
    if (current || command.spec.verb === Verb.PAUSE) control(status, command.spec, nowMs);
    status.observedCommand = command.spec.id;
  }
  if (spec.paused) control(status, { ...bySpec, verb: Verb.PAUSE }, nowMs);
  endExpiredPause(status, nowMs, clockJumpMs);
  status.observedPaused = spec.paused;
  return status;
}

function addPlan(status: StagedUpgradeSpec, { metadata, spec }: Upgrade, facts: Facts): void {
  let reason: Reason = StagedUpgradeReason.StagedUpgradeInProgress("starting");
  try {
    const { plan } = newPlan(metadata.id, spec, facts);
    if (plan.waves.length === 0) requireUpToDate(plan);
    Object.assign(status, { waves: plan.waves, clusters: plan.clusters });
  } catch (error) {
    if (!(error instanceof CodedError)) throw error;
    reason = StagedUpgradeReason.StagedUpgradeNotPlanned(formatError(error));
  }
  if (status.phase === Phase.RUNNING) setReason(status, reason);
}

function planUpgrade(upgrade: Upgrade, facts: Facts): Plan<typeof StagedUpgrade, Steps> {
  const { state, nowMs, offers, manifests } = facts;
  const status = followRequests(upgrade, facts);
  const { settings } = status;
  status.needsUser = status.needsApproval = status.isDeadlineExceeded = false;
  if (hasEnded(status) || settings === undefined) return { kind: "write", spec: status };
  const due = status.clusters.length === 0 ? [] : advanceUpgrade(status, {
    ...facts,
    settings,
    observe(cluster) {
      const [{ id }, { change }] = [upgrade.metadata, settings];
      const timeMs = withoutJumpMs(nowMs, facts.clockJumpMs);
      const seen = observeCluster(state, cluster, timeMs, id, facts.checkRuns.get(cluster));
      return seen && change ? withChange(seen, cluster, { ...facts, upgrade: id, change }) : seen;
    },
    manifests: manifests?.spec.syncs ?? [],
    findPath: createPathFinder(offers, settings),
  }).map((entry) => [entry, peekResource(state, Cluster, entry.name)] as const);
  if (status.clusters.length === 0) addPlan(status, upgrade, facts);
  const waiting = status.code === "" ? undefined : storedReason(status.code, status.message);
  status.isDeadlineExceeded = isDeadlineExceeded(status, state, nowMs);
  status.needsUser ||= status.phase === Phase.PAUSED || status.isDeadlineExceeded ||
    waiting?.severity === "actionRequired";
  return {
    kind: "write",
    spec: status,
    retryAfterMs: POLL_MS,
    ...waiting && { waiting },
    ...due.length > 0 && { action: { status, due } },
  };
}

function actorOf(
  { metadata: { id }, spec }: Upgrade,
  cluster: string,
  { state, nowMs }: PlanFacts,
  signal: AbortSignal,
): Actor {
  const precondition = (): void => {
    const manager = !spec.change && observeCluster(state, cluster, nowMs, id)?.manager;
    if (manager) throw new CodedError("conflict", `${manager} has taken over the versions`);
    const now = peekResource(state, StagedUpgradeConfig, id);
    if (now?.metadata.phase === "running" && equals(StagedUpgradeConfig.schema, spec, now.spec)) {
      return;
    }
    throw new CodedError("aborted", `Staged upgrade "${id}" has changed`);
  };
  return { account: spec.runAs, purpose: `staged upgrade ${id}`, signal, precondition };
}

/** Other controllers start manifests and health checks when they see the step's start time. */
async function startStep(
  entry: StagedCluster,
  { metadata, spec }: Resource<typeof Cluster>,
  { changes, actor, ...facts }: Facts & { readonly changes: ChangePort; readonly actor: Actor },
  change: StagedChange | undefined,
): Promise<void> {
  const step = entry.steps[entry.step];
  requireOperator(facts, entry.name);
  if (step?.kind === Kind.CHANGE) {
    entry.attemptedMs = facts.nowMs;
    const write = facts.writes.get(entry.name);
    if (write === undefined) return awaitSource(entry, change?.gitSource ?? "", facts.state);
    return await writeChange(entry, write, { ...facts, changes, actor });
  }
  if (step?.kind === Kind.VERSIONS) {
    const { talosVersion, kubernetesVersion } = step;
    const content = { spec: { ...spec, talosVersion, kubernetesVersion } };
    await changes.write(draftOf(Cluster, metadata, content), actor);
  } else if (step?.kind === Kind.BACKUP) {
    const content = { spec: {}, annotations: { request: crypto.randomUUID() } };
    const request = newMetadata(EtcdManualBackup, entry.name);
    await changes.write(draftOf(EtcdManualBackup, request, content), actor);
  } else if (step?.kind === Kind.MANIFESTS) {
    const method = "/management.ManagementService/KubernetesSyncManifests";
    const details = { management_access: { full_method_name: method } };
    changes.audit(actor, { type: "management_access", cluster: entry.name, details });
  }
  entry.stepStartedMs ||= facts.nowMs;
}

function noteError(entry: StagedCluster, error: unknown, nowMs: number): void {
  const text = formatError(error);
  if (REFUSALS.includes(codeOf(error) ?? "")) {
    const { ClusterUpgradeFailed, StagedChangeFailed } = StagedUpgradeReason;
    const reasonOf = entry.steps[0]?.kind === Kind.CHANGE
      ? StagedChangeFailed
      : ClusterUpgradeFailed;
    setState(entry, State.FAILED, nowMs, reasonOf(text));
  } else if (codeOf(error) !== "conflict") {
    reportBlocker(entry, StagedUpgradeReason.StagedUpgradeWaitsForCluster(text));
  }
}
