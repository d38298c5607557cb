// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Runs the Job of a KubernetesHealthCheck once when it is set, before a machine is taken down,
 * and when a staged upgrade asks for it.
 *
 * The Job has a fixed name and is marked with the run it belongs to. A Job that is left over from
 * an earlier run is replaced, and its result is not used.
 *
 * @module
 */

import { durationMs } from "@bufbuild/protobuf/wkt";
import { createHash } from "node:crypto";
import type { Clock } from "../../../lib/base/clock.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { derived, every, type FactsOf, lookup, one, parent } from "../../../lib/cosi/inputs.ts";
import type { Plan } from "../../../lib/cosi/plan.ts";
import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import type { JobCalls, JobRun } from "../../../adapters/kubernetes/jobs.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { KubernetesHealthCheckStatusSpec_State as CheckState } from "../../../proto/gen/omni/specs_pb.ts";
import {
  KubernetesHealthCheck,
  KubernetesHealthCheckStatus,
} from "../../../resources/kubernetes/health_check.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import {
  checkRoundOf,
  hasEnded,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { ClusterDisruptions } from "../../../resources/maintenance/disruption.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import { readCheckJob } from "../../safety/evidence/check_job.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";

const INPUTS = {
  budget: parent(ClusterDisruptions, LABEL_CLUSTER),
  stagedRound: derived(
    { upgrades: every(StagedUpgrade) },
    ({ upgrades }, { metadata: { labels } }) =>
      upgrades.flatMap(({ spec }) => hasEnded(spec) ? [] : spec.clusters)
        .filter(({ name }) => name === labels[LABEL_CLUSTER]).map(checkRoundOf).find(Boolean),
  ),
  current: one(KubernetesHealthCheckStatus),
  clusterStatuses: lookup(ClusterStatus),
  ...KUBERNETES_TARGET_INPUTS,
};

type CheckFacts = FactsOf<typeof INPUTS> & {
  readonly target: KubernetesTarget | undefined;
  /** The check was set a moment ago, and its cluster's API is ready. */
  readonly isNew: boolean;
  readonly nowMs: number;
};

/** The action that checks a Job, and creates it if it does not exist. */
interface RunJob {
  readonly target: KubernetesTarget;
  readonly job: JobRun;
}

const INTERVAL_MS = 30_000;
/** The polling interval for a running Job. */
const POLL_MS = 1_000;
/** Results are not stored, so without this limit each start of the server would run all Jobs, in ms. */
const NEW_MS = 5 * 60_000;

export function healthCheckController(
  { kubernetes, clock }: { readonly kubernetes: JobCalls; readonly clock: Clock },
): Controller {
  return defineController({
    name: "upgrade.HealthCheckController",
    primary: KubernetesHealthCheck,
    inputs: INPUTS,
    output: KubernetesHealthCheckStatus,
    gather: async ({ metadata }, reader) => {
      const [cluster, nowMs] = [metadata.labels[LABEL_CLUSTER] ?? "", clock.nowMs()];
      const isRecent = Math.abs(nowMs - writtenMs(metadata)) < NEW_MS;
      const isNew = isRecent &&
        (await reader.find(ClusterStatus, cluster))?.spec.kubernetesAPIReady === true;
      return { target: await findKubernetesTarget(cluster, reader), isNew, nowMs };
    },
    plan: planHealthCheck,
    act: async (_check, { target, job }, { signal }) => {
      try {
        const result = await kubernetes.runJob(target, job, { signal });
        if (result.kind === "running") return;
        return result.kind === "passed"
          ? { state: CheckState.PASSED, error: "", output: "" }
          : { state: CheckState.FAILED, error: result.reason, output: result.output };
      } catch (error) {
        if (codeOf(error) === undefined || signal.aborted) throw error;
        return { state: CheckState.FAILED, error: formatError(error), output: "" };
      }
    },
  });
}

/** The round of the one run that follows a write of the check, until that run has a result. */
function findFirstRound(
  { metadata }: Pick<Resource<typeof KubernetesHealthCheck>, "metadata">,
  { current, isNew }: Pick<CheckFacts, "current" | "isNew">,
): string | undefined {
  const round = `set/${writtenMs(metadata)}`;
  if (current === undefined) return isNew ? round : undefined;
  const { state, checkRound } = current.spec;
  if (checkRound === round) return state === CheckState.RUNNING ? round : undefined;
  const hasResult = state === CheckState.PASSED || state === CheckState.FAILED;
  const isUpToDate = hasResult && writtenMs(current.metadata) >= writtenMs(metadata);
  return isNew && !isUpToDate ? round : undefined;
}

function planHealthCheck(
  { metadata, spec }: Resource<typeof KubernetesHealthCheck>,
  { budget, stagedRound, current, target, isNew, nowMs }: CheckFacts,
): Plan<typeof KubernetesHealthCheckStatus, RunJob> {
  const round = budget?.spec.checkRound ?? stagedRound ??
    findFirstRound({ metadata }, { current, isNew });
  const labels = { [LABEL_CLUSTER]: metadata.labels[LABEL_CLUSTER] ?? "" };
  const write = { kind: "write", labels } as const;
  if (round === undefined || target === undefined) {
    const hasResult = current !== undefined && current.spec.state !== CheckState.RUNNING;
    return { ...write, spec: hasResult ? { ...current.spec, checkRound: undefined } : {} };
  }
  const before = current?.spec.checkRound === round ? current.spec : undefined;
  if (before?.state === CheckState.PASSED) return { ...write, spec: before };
  const job = readCheckJob(spec.job);
  if (typeof job === "string") {
    return {
      ...write,
      spec: { state: CheckState.FAILED, error: `spec.job ${job}`, checkRound: round },
    };
  }
  const intervalMs = spec.interval && durationMs(spec.interval) || INTERVAL_MS;
  const leftMs = Number(current?.metadata.updated?.seconds ?? 0n) * 1_000 + intervalMs - nowMs;
  if (before?.state === CheckState.FAILED && leftMs > 0) {
    return { ...write, spec: before, retryAfterMs: leftMs };
  }
  const name = `batuta-check-${shortHash(metadata.id)}`;
  // The output of the previous run is kept until this run ends.
  const running = {
    state: CheckState.RUNNING,
    error: before?.error ?? "",
    output: before?.output ?? "",
    jobNamespace: job.namespace,
    jobName: name,
    checkRound: round,
  };
  if (before?.state !== CheckState.RUNNING) return { ...write, spec: running, retryAfterMs: 0 };
  const action = { target, job: { ...job, name, mark: shortHash(round + spec.job) } };
  return { ...write, spec: running, action, retryAfterMs: POLL_MS };
}

function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 16);
}
