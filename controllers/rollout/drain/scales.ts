// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the scale subresource of operators and other controllers that are not listed. @module */

import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { asText, asTrees, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { DrainFacts } from "./facts.ts";
import type { ClusterPods } from "./replicas.ts";
import { hasSameKeys, listOwnNodes } from "./rollout_workloads.ts";
import { unpack } from "./stored_workloads.ts";
import { countExpected } from "./tracking.ts";

const PARALLEL_READS = 8;

/** Adds the wanted replicas of each workload that has lost a pod, or has one and no known count. */
export async function withScales(
  cluster: ClusterPods,
  find: FindObject,
  facts?: DrainFacts,
): Promise<ClusterPods> {
  const rollouts = facts?.rollouts.map((rollout) => ({
    nodes: listOwnNodes(rollout, facts.requests),
    records: unpack(facts.stored?.rollouts.find((each) => hasSameKeys(each, rollout))),
  }));
  const countPods = (name: string): number => cluster.replicas.get(name)?.length ?? 0;
  const asked = new Map<string, string>();
  for (const record of rollouts?.flatMap(({ records }) => [...records.values()]) ?? []) {
    if (countPods(record.name) < countExpected(record)) asked.set(record.name, record.apiVersion);
  }
  for (const [name, [pod, second]] of cluster.replicas) {
    if (second || !pod?.isReady) continue;
    const isNew = rollouts?.some((each) =>
      each.nodes.has(pod.node) && !each.records.get(name)?.wanted
    );
    if (isNew ?? true) asked.set(name, pod.apiVersion);
  }
  const unlisted = [...asked].filter(([name]) => !cluster.desired.has(name));
  if (unlisted.length === 0) return cluster;
  const limit = limitConcurrency(PARALLEL_READS);
  const answers = new Map<string, ReturnType<FindObject>>();
  const findOnce: FindObject = (path) =>
    answers.getOrInsertComputed(path, () => limit(() => find(path)));
  const [desired, scaleErrors] = [new Map(cluster.desired), new Map<string, string>()];
  await Promise.all(unlisted.map(async ([name, apiVersion]) => {
    const scale = await readScale(findOnce, name, apiVersion).catch((error) => {
      if (codeOf(error) === undefined || codeOf(error) === "cancelled") throw error;
      scaleErrors.set(name, formatError(error));
    });
    // A controller that is not found counts as deleted only once its pods are gone too.
    const replicas = scale === "deleted" && countPods(name) === 0 ? 0 : scale;
    if (typeof replicas === "number") {
      desired.set(name, { replicas, minReadyMs: 0, isOrdered: false });
    }
  }));
  return { ...cluster, desired, scaleErrors };
}

/** Absent if the controller has no scale subresource. */
async function readScale(
  find: FindObject,
  workload: string,
  apiVersion: string,
): Promise<number | "deleted" | undefined> {
  const [kind, namespace = "", name = ""] = workload.split(/[ /]/);
  const group = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion || "apps/v1"}`;
  const resources = asTrees((await find(group))?.resources);
  const plural = resources.find((each) => each.kind === kind && !asText(each.name).includes("/"))
    ?.name;
  if (plural === undefined) return "deleted";
  const hasScale = resources.some((each) => each.name === `${plural}/scale`);
  const path = `${group}/namespaces/${namespace}/${plural}/${encodeURIComponent(name)}`;
  const object = await find(hasScale ? `${path}/scale` : path);
  if (object === undefined) return "deleted";
  // A Scale leaves out a count of 0.
  return hasScale ? Number(valueAt(object, "spec", "replicas") ?? 0) : undefined;
}
