// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the Job of a hook with the runner of the health checks. @module */

import { createHash } from "node:crypto";
import type { JobCalls, JobResult, JobRun } from "../../../adapters/kubernetes/jobs.ts";
import { asTree, asTrees } from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { type HookRun, HookRun_Phase as Phase } from "../../../proto/gen/batuta/hook_pb.ts";
import { readCheckJob } from "../../safety/evidence/check_job.ts";

/** Creates or polls the Job of the run's phase. A failed call counts as a failed attempt. */
export async function pollHookJob(
  kubernetes: JobCalls,
  target: KubernetesTarget | undefined,
  run: HookRun,
  signal: AbortSignal,
): Promise<JobResult> {
  const failed = (reason: string): JobResult => ({ kind: "failed", reason, output: "" });
  const text = run.phase === Phase.BEFORE ? run.beforeJob : run.afterJob;
  if (text === "") return { kind: "passed" };
  const job = readCheckJob(text);
  if (typeof job === "string") return failed(`the Job ${job}`);
  if (target === undefined) return failed("the cluster has no Kubernetes API");
  const variables = {
    BATUTA_CLUSTER: target.cluster,
    ...run.machine !== "" && { BATUTA_MACHINE: run.machine, BATUTA_NODE: run.node },
  };
  const step = `${instantMs(run.started)} ${run.phase}`;
  try {
    return await kubernetes.runJob(target, {
      namespace: job.namespace,
      // Both Jobs have one name, so each replaces a leftover of the other.
      name: `batuta-hook-${run.hook}-${shortHash(run.machine)}`,
      mark: shortHash(`${step} ${text}`),
      // After a failed call or a restore, an earlier Job may still run. Only an edit interrupts one.
      step: shortHash(step),
      object: withVariables(job.object, variables),
      keepsPassed: true,
    }, { signal });
  } catch (error) {
    if (codeOf(error) === undefined || signal.aborted) throw error;
    return failed(formatError(error));
  }
}

/** The variables come first, so that the container's own can refer to them. */
function withVariables(
  job: JobRun["object"],
  variables: Readonly<Record<string, string>>,
): JobRun["object"] {
  const spec = asTree(job.spec);
  const template = asTree(spec.template);
  const pod = asTree(template.spec);
  const added = Object.entries(variables).map(([name, value]) => ({ name, value }));
  const containers = asTrees(pod.containers).map((container) => ({
    ...container,
    env: [...added, ...asTrees(container.env)],
  }));
  return { ...job, spec: { ...spec, template: { ...template, spec: { ...pod, containers } } } };
}

function shortHash(text: string): string {
  return createHash("sha256").update(text).digest("hex").slice(0, 12);
}
