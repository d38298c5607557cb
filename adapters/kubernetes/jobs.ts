// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs a Kubernetes Job and reports whether it succeeded. @module */

import { codeOf } from "../../lib/base/errors.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { asText, asTree, asTrees, parseTree, type Tree } from "./objects.ts";
import { assertSuccess, MAX_REASON } from "./api_errors.ts";
import type { KubernetesTarget } from "./target.ts";

/** One run of a job. */
export interface JobRun {
  readonly namespace: string;
  readonly name: string;
  /** Distinguishes this run from other runs of a Job with the same name. */
  readonly mark: string;
  /** The Job as its user wrote it. */
  readonly object: Readonly<Record<string, unknown>>;
  /**
   * Leaves a Job that has succeeded to its TTL or to the next run, so that a server which crashes
   * before it has stored the result reads the result again.
   */
  readonly keepsPassed?: boolean;
  /** For a Job with effects. A running Job of another step is awaited instead of being replaced. */
  readonly step?: string;
}

/** The status of a Job. */
export type JobResult =
  | { readonly kind: "running" }
  | { readonly kind: "passed" }
  | { readonly kind: "failed"; readonly reason: string; readonly output: string };

/** The Kubernetes calls for Jobs. */
export interface JobCalls {
  /** Creates the Job if it is missing, and deletes it if it has finished. Does not wait. */
  runJob(target: KubernetesTarget, run: JobRun, options?: CallOptions): Promise<JobResult>;
}

/** The dry run of a Job. */
export interface JobValidation {
  /** Throws `invalidArgument` if the Job has an unknown field or an invalid value. */
  validateJob(target: KubernetesTarget, run: JobRun, options?: CallOptions): Promise<void>;
}

/** Otherwise the API server drops a misspelled `command`, and the image's own command runs. */
const STRICT = "fieldValidation=Strict";

const LABEL_RUN = "batuta.altlinux.org/run";
const LABEL_STEP = "batuta.altlinux.org/step";

/** Defaults: a Job runs once, has a deadline, and is deleted afterwards. */
const DEFAULTS = { backoffLimit: 0, activeDeadlineSeconds: 600 };
const KEPT_SECONDS = 600;
/** The length of a container's termination message that the kubelet keeps, in characters. */
const MAX_OUTPUT = 4_096;

/** Creates the Job client. */
export function jobCalls(caller: Pick<KubernetesCaller, "call">): JobCalls & JobValidation {
  return {
    validateJob: async (target, run, options) => {
      const reply = await caller.call(target, {
        method: "POST",
        target: `${jobsPathOf(run)}?${STRICT}&dryRun=All`,
        headers: { "content-type": "application/json" },
        body: JSON.stringify(completed(run)),
      }, options);
      assertSuccess("try the Job", target, reply);
    },
    runJob: async (target, run, options) => {
      const call = async (method: string, path: string, body?: unknown) => {
        const content = body === undefined
          ? {}
          : { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
        const reply = await caller.call(target, { method, target: path, ...content }, options);
        if (reply.status === (method === "POST" ? 409 : 404)) return undefined;
        assertSuccess(`run job "${run.namespace}/${run.name}"`, target, reply);
        return parseTree(reply.text);
      };
      const namespace = `namespaces/${encodeURIComponent(run.namespace)}`;
      const jobs = jobsPathOf(run);
      const job = await call("GET", `${jobs}/${run.name}`) ??
        await call("POST", `${jobs}?${STRICT}`, completed(run));
      if (job === undefined) return { kind: "running" };
      const { labels, uid } = asTree(job.metadata);
      const end = asTrees(asTree(job.status).conditions).find(({ type, status }) =>
        status === "True" && (type === "Complete" || type === "Failed")
      );
      let result: JobResult = { kind: "running" };
      const isOfOtherStep = run.step !== undefined && asTree(labels)[LABEL_STEP] !== run.step;
      if (end === undefined && isOfOtherStep) return result;
      if (asTree(labels)[LABEL_RUN] === run.mark) {
        if (end === undefined) return result;
        if (end.type === "Complete" && run.keepsPassed) return { kind: "passed" };
        const list = async (path: string) =>
          asTrees((await call("GET", `/api/v1/${namespace}/${path}`))?.items);
        result = end.type === "Complete"
          ? { kind: "passed" }
          : await readFailure(list, asText(uid), end);
      }
      await call("DELETE", `${jobs}/${run.name}?propagationPolicy=Background`);
      return result;
    },
  };
}

function jobsPathOf({ namespace }: JobRun): string {
  return `/apis/batch/v1/namespaces/${encodeURIComponent(namespace)}/jobs`;
}

function completed({ namespace, name, mark, step, object }: JobRun): unknown {
  const { labels, annotations } = asTree(object.metadata);
  const spec = asTree(object.spec);
  const template = asTree(spec.template);
  const pod = asTree(template.spec);
  const containers = asTrees(pod.containers).map((container) => ({
    terminationMessagePolicy: "FallbackToLogsOnError",
    ...container,
  }));
  const marks = { [LABEL_RUN]: mark, ...step !== undefined && { [LABEL_STEP]: step } };
  return {
    apiVersion: "batch/v1",
    kind: "Job",
    metadata: { namespace, name, annotations, labels: { ...asTree(labels), ...marks } },
    spec: {
      ...DEFAULTS,
      ...spec,
      // If the Job were deleted as soon as it finishes, its result could not be read.
      ttlSecondsAfterFinished: KEPT_SECONDS,
      template: { ...template, spec: { restartPolicy: "Never", ...pod, containers } },
    },
  };
}

async function readFailure(
  list: (path: string) => Promise<readonly Tree[]>,
  uid: string,
  condition: Tree,
): Promise<JobResult> {
  const ofJob = encodeURIComponent(`batch.kubernetes.io/controller-uid=${uid}`);
  const pods = await list(`pods?labelSelector=${ofJob}`);
  // Only an Event says why admission or a quota has refused the pod.
  const ofRefusal = encodeURIComponent(`involvedObject.uid=${uid},reason=FailedCreate`);
  const refusals = pods.length > 0
    ? []
    : await list(`events?fieldSelector=${ofRefusal}`).catch((error) => {
      if (codeOf(error) !== "permissionDenied") throw error;
      return [];
    });
  const causes = [condition.message, refusals.at(-1)?.message].map(asText).filter(Boolean);
  const reason = (causes.join(": ") || "the job has failed").slice(0, MAX_REASON);
  return { kind: "failed", reason, output: terminationMessage(pods) };
}

function terminationMessage(pods: readonly Tree[]): string {
  const messages = pods
    .flatMap(({ status }) => asTrees(asTree(status).containerStatuses))
    .map(({ state }) => asText(asTree(asTree(state).terminated).message).trim());
  return (messages.findLast((message) => message !== "") ?? "").slice(0, MAX_OUTPUT);
}
