// SPDX-License-Identifier: AGPL-3.0-or-later

/** The probes that run the Jobs of a cluster's KubernetesHealthChecks before and after a change. @module */

import { create } from "@bufbuild/protobuf";
import {
  type Probe,
  Probe_Result as Result,
  ProbeSchema,
} from "../../../proto/gen/batuta/verification_pb.ts";
import { readCheckJob } from "../evidence/check_job.ts";
import { hashOf } from "./deferred.ts";
import { innermost, JOB, messageOf, type Outcome, PASSED, PENDING } from "./results.ts";
import type { ProbePorts, ProbeRun, ProbeSubject } from "./subject.ts";

/** One probe for each Job. */
export function listJobProbes({ jobs = new Map() }: Pick<ProbeSubject, "jobs">): Probe[] {
  return [...jobs.keys()].map((target) => create(ProbeSchema, { kind: JOB, target }));
}

/** Starts the Jobs, or polls them. */
export async function runJobProbes(
  ports: ProbePorts,
  probes: readonly Probe[],
  run: ProbeRun,
): Promise<Map<Probe, Outcome>> {
  return new Map(
    await Promise.all(probes.map(async (each) => [each, await runJob(ports, each, run)] as const)),
  );
}

async function runJob(
  { kubernetes }: ProbePorts,
  { target: id }: Probe,
  { jobs, node, cluster, mark, isBaseline, isCordoned, startedMs, signal }: ProbeRun,
): Promise<Outcome> {
  const text = jobs?.get(id);
  // A user has deleted the check.
  if (text === undefined) return PASSED;
  const title = `health check "${id}"`;
  const held = (state: string): Outcome => ({
    result: Result.UNKNOWN,
    message: `${title} ${state}; wait, or delete that KubernetesHealthCheck`,
    maxWaitMs: Infinity,
  });
  const job = readCheckJob(text);
  if (typeof job === "string") return held(`is invalid: spec.job ${job}`);
  if (cluster === undefined) return held("has no answer");
  const result = await kubernetes.runJob(cluster, {
    ...job,
    name: `batuta-check-${hashOf(`${id} ${node.target.machineId}`)}`,
    // The uncordon replaces a Job that began under the cordon.
    mark: hashOf(JSON.stringify([mark, isBaseline, isCordoned, startedMs, text])),
  }, { signal }).catch((error) => messageOf(error, signal));
  if (typeof result === "string") return held(`has no answer: ${innermost(result)}`);
  if (result.kind !== "failed") return result.kind === "passed" ? PASSED : PENDING;
  const cause = innermost(result.output || result.reason);
  return isCordoned
    ? held(`fails while the node is cordoned: ${cause}`)
    : { result: Result.FAILED, message: `${title} fails: ${cause}` };
}
