// SPDX-License-Identifier: AGPL-3.0-or-later

/** The health checks that a change adds or removes, and those that would not protect it. @module */

import { listRemovedChecks } from "../../../controllers/safety/evidence/check_changes.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { changesToTypes, type Effect, type PreviewContext, readerOf } from "./context.ts";
import {
  peekCheckStatus,
  peekClusterChecks,
} from "../../../controllers/safety/evidence/cluster_checks.ts";
import { readCheckStatus } from "../../../controllers/safety/evidence/check_status.ts";
import { keyOfCheck, listHealthChecks } from "../../../controllers/safety/evidence/check_syntax.ts";
import { formatRange } from "../../../controllers/safety/evidence/sampling.ts";
import { findKubernetesTarget } from "../../../controllers/shared/kubernetes_target.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { type HealthCheckStatus } from "../../../proto/gen/batuta/disruption_pb.ts";
import { Weight } from "../../../proto/gen/batuta/preview_pb.ts";
import { ClusterMachine } from "../../../resources/cluster/cluster_machine.ts";
import {
  describeCheckStatus,
  whyCheckIsIneffective,
} from "../../../resources/kubernetes/health_check_status.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { listIneffectiveJobs } from "../../../controllers/safety/evidence/job_results.ts";

/** One warning for each check that a remaining cluster loses. */
export function predictRemovedChecks(context: PreviewContext): Effect[] {
  return changesToTypes(context, Cluster).flatMap(({ ref }) => {
    if (context.after.peek(ref)?.metadata.phase !== "running") return [];
    const [before, after] = [context.before, context.after]
      .map((state) => peekClusterChecks(state, ref.id));
    return listRemovedChecks(before, after).map((name) => ({
      ref,
      text: `Removes the health check ${name}: machines of ${ref.id} no longer wait for it.`,
    }));
  });
}

/** Runs each check that an existing cluster gains. The overlay has only authorized changes. */
export async function runNewChecks(context: PreviewContext): Promise<Effect[]> {
  const { kubernetes, before, after, nowMs } = context;
  // A check calls Services and reads objects, which the right to plan does not include.
  if (kubernetes === undefined || context.withheld !== undefined) return [];
  // A copy of the client shares no runs with the controllers, whose clock advances.
  const ports = { kubernetes: { ...kubernetes }, clock: { nowMs: () => nowMs } };
  const { signal } = new AbortController();
  const runs = changesToTypes(context, Cluster).filter(({ ref }) => before.peek(ref)).flatMap(
    ({ ref }) => {
      const known = listHealthChecks(peekClusterChecks(before, ref.id)).map(keyOfCheck);
      const added = listHealthChecks(peekClusterChecks(after, ref.id)).filter((check) =>
        !known.includes(keyOfCheck(check))
      );
      return added.map(async (check) => {
        const target = await findKubernetesTarget(ref.id, readerOf(before));
        const status = await readCheckStatus(ports, { cluster: ref.id, target, check }, signal);
        return { ref, ...warningOf(status) ?? describePassingCheck(status) };
      });
    },
  );
  return await Promise.all(runs);
}

/** One warning for each check that would not stop a bad change of the machines in `effects`. */
export function predictIneffectiveChecks(
  { before, after, filteredView }: PreviewContext,
  effects: readonly Effect[],
): Effect[] {
  const clusters = new Set(
    effects.filter(({ weight = Weight.NOTHING }) => weight !== Weight.NOTHING)
      .flatMap(({ machines = [] }) => machines.slice(0, 1))
      .flatMap((id) =>
        before.peek(refOf(ClusterMachine, id))?.metadata.labels[LABEL_CLUSTER] ?? []
      ),
  );
  return [...clusters].flatMap((cluster) => {
    const ref = refOf(Cluster, cluster);
    if (
      after.peek(ref)?.metadata.phase !== "running" || typeof filteredView.look(ref) === "string"
    ) return [];
    const problems = listHealthChecks(peekClusterChecks(after, cluster))
      .flatMap((check) => peekCheckStatus(before, cluster, check) ?? [])
      .flatMap((status) => whyCheckIsIneffective(status) ?? []);
    return [...problems, ...listIneffectiveJobs(after, cluster)].map((problem) => ({
      ref,
      text: `The ${problem}.`,
    }));
  });
}

function warningOf(status: HealthCheckStatus): Omit<Effect, "ref"> | undefined {
  const problem = whyCheckIsIneffective(status);
  return problem === undefined ? undefined : { text: `The ${problem}.` };
}

function describePassingCheck(status: HealthCheckStatus): Omit<Effect, "ref"> {
  const wait = status.waitSeconds > 0
    ? ` Each changed machine waits ${formatRange(1_000 * status.waitSeconds)} for new samples.`
    : "";
  return {
    weight: Weight.NOTHING,
    text: `The health check ${describeCheckStatus(status)}.${wait}`,
  };
}
