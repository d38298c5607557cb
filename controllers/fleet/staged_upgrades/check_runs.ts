// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the conditions, presets, requests and queries of the clusters in a staged upgrade: before a
 * cluster's first step, in a step of health checks, and from its last step until the staged upgrade
 * ends. Jobs have their own controller. The results are kept in memory, so a restarted server runs
 * the checks again.
 *
 * @module
 */

import { isDeepStrictEqual } from "node:util";
import { group, lookup, type ReaderOf, unread } from "../../../lib/cosi/inputs.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeStep_Kind as Kind,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { checkRoundOf, hasEnded } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import {
  type HealthChecks,
  keyOfCheck,
  listHealthChecks,
} from "../../safety/evidence/check_syntax.ts";
import { askCheckBriefly, type CheckPorts } from "../../safety/evidence/shared_checks.ts";
import { findKubernetesTarget } from "../../shared/kubernetes_target.ts";
import { CLUSTER_CHECK_INPUTS, findClusterChecks } from "../../safety/evidence/cluster_checks.ts";
import { lacksSamples } from "../../safety/evidence/sampling.ts";

const INPUTS = { clusters: lookup(Cluster), ...CLUSTER_CHECK_INPUTS };

/** The input of the controller that runs the checks. */
export const CHECK_RUN_SOURCES = unread(group(INPUTS));

type Reader = ReaderOf<typeof INPUTS>;

/** One run of all checks of a cluster. */
export interface CheckRun {
  readonly checks: HealthChecks;
  readonly startedMs: number;
  readonly outcomes: readonly CheckOutcome[];
}

/** The result of one check, also if the cluster ignores it. */
export interface CheckOutcome {
  readonly key: string;
  /** Why it has not passed. */
  readonly problem?: string;
  /** Otherwise the check has no answer, which holds the staged upgrade and fails no cluster. */
  readonly hasFailed?: boolean;
  /** It is a query that passes, but has no samples from after the upgrade yet. */
  readonly awaitsSamples?: boolean;
}

/** Runs the checks that are due, and returns the last run of each cluster. */
export type CheckRunner = (
  status: StagedUpgradeSpec | undefined,
  reader: Reader,
  signal: AbortSignal,
) => Promise<ReadonlyMap<string, CheckRun>>;

/** A staged upgrade repeats the health checks of an upgraded cluster at this interval. @limit Rollouts */
const INTERVAL_MS = 15_000;
/** How many clusters are checked in one reconciliation. */
const BATCH = 32;

/** Creates the runner. */
export function createCheckRunner(ports: CheckPorts): CheckRunner {
  const runs = new Map<string, CheckRun>();
  return async (status, reader, signal) => {
    const nowMs = ports.clock.nowMs();
    const due: { cluster: StagedCluster; checks: HealthChecks; lastMs: number }[] = [];
    for (const cluster of status?.clusters ?? []) {
      const { name, state, stepStartedMs, baselineMs } = cluster;
      const isChecked = status !== undefined && !hasEnded(status) && needsRuns(cluster, status);
      const checks = isChecked
        ? await findClusterChecks(await reader.find(Cluster, name), reader)
        : undefined;
      // An ended staged upgrade may name a cluster that is in another one now.
      const isOwn = status !== undefined && !hasEnded(status) && state !== State.SKIPPED;
      if (isOwn && !isDeepStrictEqual(runs.get(name)?.checks, checks)) runs.delete(name);
      const { startedMs: lastMs = -Infinity } = runs.get(name) ?? {};
      const isDue = lastMs < Math.max(stepStartedMs, baselineMs) ||
        Math.abs(nowMs - lastMs) >= INTERVAL_MS;
      if (checks !== undefined && isDue) due.push({ cluster, checks, lastMs: Math.max(0, lastMs) });
    }
    await Promise.all(
      due.sort((a, b) => a.lastMs - b.lastMs).slice(0, BATCH).map(async ({ cluster, checks }) => {
        runs.set(cluster.name, {
          checks,
          startedMs: nowMs,
          outcomes: await run(ports, cluster, checks, reader, signal),
        });
      }),
    );
    return runs;
  };
}

/** An ignored check counts again once it passes. A repair starts without asking for a baseline. */
function needsRuns(cluster: StagedCluster, { settings }: StagedUpgradeSpec): boolean {
  const { name, state, startedMs, ignoredChecks } = cluster;
  return state === State.UPGRADED || checkRoundOf(cluster) !== undefined ||
    state === State.UPGRADING && ignoredChecks.length > 0 ||
    state === State.PENDING && startedMs === 0 && settings?.change?.repairs.includes(name) === true;
}

/** A Talos upgrade ends without a wait for samples. Other changes wait in each machine's gate. */
function followsTalosUpgrade({ state, steps, step }: StagedCluster): boolean {
  return state === State.UPGRADING && steps[step - 1]?.kind === Kind.VERSIONS;
}

async function run(
  ports: CheckPorts,
  staged: StagedCluster,
  checks: HealthChecks,
  reader: Reader,
  signal: AbortSignal,
): Promise<CheckOutcome[]> {
  const { name: cluster, stepStartedMs } = staged;
  const target = await findKubernetesTarget(cluster, reader);
  return await Promise.all(
    listHealthChecks(checks).map(async (check) => {
      const question = { cluster, target, check, sinceMs: 0, maxAgeMs: 0 };
      const { result, sampling } = await askCheckBriefly(ports, question, signal);
      const key = keyOfCheck(check);
      if (result.kind === "passed") {
        const awaitsSamples = followsTalosUpgrade(staged) &&
          lacksSamples(sampling, stepStartedMs, ports.clock.nowMs());
        return { key, awaitsSamples };
      }
      const hasFailed = result.kind === "failed";
      const problem = hasFailed
        ? `"${check.name}" fails: ${result.cause}`
        : `"${check.name}" has no answer: ${result.cause}; fix that, or edit the check`;
      return { key, problem, hasFailed };
    }),
  );
}
