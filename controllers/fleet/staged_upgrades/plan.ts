// SPDX-License-Identifier: AGPL-3.0-or-later

/** Plans a staged upgrade: the steps of each cluster, and the waves. Pure. @module */

import { create } from "@bufbuild/protobuf";
import type { Reason } from "../../../lib/base/reason.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  StagedClusterSchema,
  type StagedUpgradeSettings,
  type StagedUpgradeSpec,
  StagedUpgradeSpecSchema,
  type StagedUpgradeStep,
  StagedUpgradeStep_Kind as Kind,
  StagedUpgradeStepSchema,
  type StagedWritesSpec_Write as Write,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgradeReason } from "../../../resources/reasons/staged_upgrade.ts";
import type { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import {
  findUpgradePath,
  isSameVersions,
  targetFor,
  type Versions,
  whyNoUpgradePath,
} from "../../../resources/talos/upgrade_path.ts";
import type { ChangeObservation, Observation } from "./observation.ts";
import { assignWaves } from "./waves.ts";

/** Finds the versions after each step from a cluster's versions to the target, or why there are none. */
export type FindPath = (from: Versions) => readonly Versions[] | Reason;

/** A cluster that the settings select. */
export interface Selected {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly seen: Observation;
  /** The number of its machines. */
  readonly size?: number | undefined;
  /** What a staged change writes there, unless a git source does that. */
  readonly write?: Write | undefined;
}

/** Creates a path finder that searches once for all clusters with the same versions. */
export function createPathFinder(
  offers: readonly Resource<typeof OfferedTalosVersion>[],
  wanted: Versions,
): FindPath {
  const known = new Map<string, ReturnType<FindPath>>();
  return (from) => {
    const key = `${from.talosVersion} ${from.kubernetesVersion}`;
    const to = targetFor(offers, from, wanted);
    const path = known.get(key) ?? findUpgradePath(offers, from, to) ??
      StagedUpgradeReason.NoUpgradePath(whyNoUpgradePath(offers, from, to));
    known.set(key, path);
    return path;
  };
}

/** Why no step can start on a cluster now. */
export function findBlocker(seen: Observation): Reason | undefined {
  const { change } = seen;
  if (change?.isRepair || change?.content() === "written") return undefined;
  const { kind, text } = seen.upgrade();
  const blocker = seen.hold() ?? seen.sourceHold() ??
    (kind === "done" ? seen.notReady : `another upgrade has not finished: ${text}`) ??
    (change && describeEarlierChange(change));
  return blocker ? StagedUpgradeReason.StagedUpgradeWaitsForCluster(blocker) : undefined;
}

/** Two changes in one rollout would share their result. */
function describeEarlierChange(change: ChangeObservation): string | undefined {
  const { pending, total, risk } = change.rollout(0);
  const cause = change.failure(0) ?? risk ??
    (pending > 0 ? `${pending} of ${total} machines are not up to date` : undefined);
  return cause && `an earlier change has not finished: ${cause}`;
}

function changeStepsOf(seen: Observation): StagedUpgradeStep[] {
  return [Kind.CHANGE, ...seen.needs().checks ? [Kind.HEALTH_CHECKS] : []]
    .map((kind) => create(StagedUpgradeStepSchema, { kind }));
}

/**
 * The steps along a path. kube-proxy follows every Kubernetes version, so that it never falls
 * behind. A Talos upgrade runs the health checks itself, before each machine.
 */
function stepsOf(
  seen: Observation,
  path: readonly Versions[],
  areManifestsDue: boolean,
): StagedUpgradeStep[] {
  // Without a location there is nothing to check, so one that is unknown is being checked.
  const { backup = true, checks } = seen.needs();
  const steps: StagedUpgradeStep[] = [];
  let at = seen.versions;
  const add = (kind: Kind): void => {
    const { talosVersion, kubernetesVersion } = at;
    steps.push(create(StagedUpgradeStepSchema, { kind, talosVersion, kubernetesVersion }));
  };
  if (backup && path.length > 0) add(Kind.BACKUP);
  if (areManifestsDue) add(Kind.MANIFESTS);
  for (const next of path) {
    if (checks && next.talosVersion === at.talosVersion) add(Kind.HEALTH_CHECKS);
    const hasNewKubernetes = next.kubernetesVersion !== at.kubernetesVersion;
    at = next;
    add(Kind.VERSIONS);
    if (hasNewKubernetes) add(Kind.MANIFESTS);
  }
  if (checks) add(Kind.HEALTH_CHECKS);
  return steps;
}

/**
 * Sets the steps of a cluster that is about to start. The planned versions stay unless the cluster's
 * versions have changed, so that every wave gets the versions that the canary had.
 *
 * @returns The reason why the target has become unreachable, if it has.
 */
export function replan(
  cluster: StagedCluster,
  seen: Observation,
  findPath: FindPath,
): Reason | undefined {
  if (seen.change !== undefined) {
    [cluster.steps, cluster.step, cluster.attemptedMs] = [changeStepsOf(seen), 0, 0];
    return undefined;
  }
  const { versions } = seen;
  const path = isSameVersions(versions, cluster)
    ? cluster.steps.filter(({ kind }) => kind === Kind.VERSIONS)
    : findPath(versions);
  if ("code" in path) return path;
  const areManifestsDue = versions.kubernetesVersion !== cluster.kubernetesVersion ||
    cluster.steps.some((step) => step.kind === Kind.MANIFESTS && isSameVersions(step, cluster));
  cluster.steps = stepsOf(seen, path, areManifestsDue);
  cluster.step = 0;
  cluster.talosVersion = versions.talosVersion;
  cluster.kubernetesVersion = versions.kubernetesVersion;
}

/** A Cluster has its new versions from the start of an upgrade, which may then fail. */
function whyNoSteps(seen: Observation): Reason {
  const { kind, text = "" } = seen.upgrade();
  if (kind !== "done") return StagedUpgradeReason.EarlierUpgradeUnfinished(text);
  const manifests = seen.pendingManifests();
  return manifests === undefined
    ? StagedUpgradeReason.ClusterSkipped("up to date")
    : StagedUpgradeReason.ManifestsLeftToApply(manifests);
}

function describeEffect({ machines, reboots }: Write): string {
  if (machines === undefined) return "planned at its turn";
  if (machines === 0) return "changes no machine";
  return `${machines} machine${machines === 1 ? "" : "s"}${reboots ? ", with reboots" : ""}`;
}

/** If the same change has failed in one cluster, the next one must not become its canary. */
function whyNoWrite({ write }: Selected, change: ChangeObservation): Reason | undefined {
  if (write?.skipReason) return StagedUpgradeReason.ClusterSkipped(write.skipReason);
  if (change.content() !== "written") return undefined;
  const failure = change.failure(0);
  return failure === undefined
    ? StagedUpgradeReason.ClusterSkipped("up to date")
    : StagedUpgradeReason.StagedChangeFailed(`it has the change already, and ${failure}`);
}

function planCluster(selected: Selected, findPath: FindPath): StagedCluster {
  const { name, seen, write } = selected;
  const { talosVersion, kubernetesVersion } = seen.versions;
  const entry = (reason: Reason | undefined, steps?: StagedUpgradeStep[]) =>
    create(StagedClusterSchema, {
      name,
      talosVersion,
      kubernetesVersion,
      fromTemplate: seen.isFromTemplate,
      code: reason?.code ?? "",
      message: reason?.message ?? "",
      ...steps ? { steps, isBlocked: reason !== undefined } : { state: State.SKIPPED, wave: -1 },
    });
  if (seen.change !== undefined) {
    const reason = whyNoWrite(selected, seen.change);
    if (reason !== undefined) return entry(reason);
    const effect = write ? describeEffect(write) : "";
    return { ...entry(findBlocker(seen), changeStepsOf(seen)), effect };
  }
  const path = findPath(seen.versions);
  if (!("code" in path) && path.length === 0) return entry(whyNoSteps(seen));
  if (seen.manager !== undefined) {
    const reason = StagedUpgradeReason.ClusterManagedElsewhere(seen.manager);
    return { ...entry(reason), isManagedElsewhere: true };
  }
  if ("code" in path) return entry(path);
  return entry(findBlocker(seen), stepsOf(seen, path, false));
}

/** Plans a staged upgrade. It has no waves if no cluster can be upgraded. */
export function planStagedUpgrade(
  settings: StagedUpgradeSettings,
  selected: readonly Selected[],
  findPath: FindPath,
): StagedUpgradeSpec {
  const entries = new Map(selected.map((each) => [each.name, planCluster(each, findPath)]));
  const waves = assignWaves(
    settings,
    selected.map(({ name, labels, size, seen, write }) => ({
      name,
      labels,
      size,
      needsUpgrade: entries.get(name)?.state === State.PENDING,
      isAvailable: entries.get(name)?.state === State.PENDING && !entries.get(name)?.isBlocked,
      isUnaffected: write?.machines === 0,
      isRepair: seen.change?.isRepair === true,
    })),
  );
  const planned = waves.flatMap(({ members }, wave) =>
    members.flatMap(({ name }) => entries.get(name) ?? []).map((entry) => ({ ...entry, wave }))
  );
  return create(StagedUpgradeSpecSchema, {
    settings,
    waves: waves.map(({ name }) => ({ name })),
    clusters: [...planned, ...entries.values().filter(({ state }) => state === State.SKIPPED)],
  });
}
