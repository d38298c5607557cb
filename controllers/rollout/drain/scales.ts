// SPDX-License-Identifier: AGPL-3.0-or-later

/** Asks the scale subresource of operators and other controllers that are not listed. @module */

import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { asText, asTrees, valueAt } from "../../../adapters/kubernetes/objects.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { ClusterDrainStatusSpec } from "../../../proto/gen/batuta/drain_pb.ts";
import type { ClusterPods } from "./replicas.ts";
import { countExpected } from "./tracking.ts";

const PARALLEL_READS = 8;

/** Adds the wanted replicas of each workload that has lost a pod, or is first seen with only one. */
export async function withScales(
  cluster: ClusterPods,
  find: FindObject,
  stored?: ClusterDrainStatusSpec,
): Promise<ClusterPods> {
  const records = stored?.rollouts.flatMap(({ workloads }) => workloads) ?? [];
  const known = new Set(records.map(({ name }) => name));
  const countPods = (name: string): number => cluster.replicas.get(name)?.length ?? 0;
  const asked = new Map(
    records.filter((record) => countPods(record.name) < countExpected(record))
      .map(({ name, apiVersion }) => [name, apiVersion]),
  );
  for (const [name, [pod, second]] of cluster.replicas) {
    if (pod?.isReady && !second && !known.has(name)) asked.set(name, pod.apiVersion);
  }
  const [answers, limit] = [
    new Map<string, ReturnType<FindObject>>(),
    limitConcurrency(PARALLEL_READS),
  ];
  const findOnce: FindObject = (path) =>
    answers.getOrInsertComputed(path, () => limit(() => find(path)));
  const desired = new Map(cluster.desired);
  await Promise.all(
    [...asked].filter(([name]) => !desired.has(name)).map(async ([name, apiVersion]) => {
      const scale = await readScale(findOnce, name, apiVersion);
      // A controller that is not found counts as deleted only once its pods are gone too.
      const replicas = scale === "deleted" && countPods(name) === 0 ? 0 : scale;
      if (typeof replicas === "number") desired.set(name, { replicas, minReadyMs: 0 });
    }),
  );
  return { ...cluster, desired };
}

async function readScale(
  find: FindObject,
  workload: string,
  apiVersion: string,
): Promise<number | "deleted" | "unknown"> {
  const [kind, namespace = "", name = ""] = workload.split(/[ /]/);
  const group = apiVersion === "v1" ? "/api/v1" : `/apis/${apiVersion || "apps/v1"}`;
  try {
    const resources = asTrees((await find(group))?.resources);
    const plural = resources.find((each) => each.kind === kind && !asText(each.name).includes("/"))
      ?.name;
    if (plural === undefined) return "deleted";
    const hasScale = resources.some((each) => each.name === `${plural}/scale`);
    const path = `${group}/namespaces/${namespace}/${plural}/${encodeURIComponent(name)}`;
    const object = await find(hasScale ? `${path}/scale` : path);
    if (object === undefined) return "deleted";
    // A Scale leaves out a count of 0.
    return hasScale ? Number(valueAt(object, "spec", "replicas") ?? 0) : "unknown";
  } catch (error) {
    if (codeOf(error) === undefined || codeOf(error) === "cancelled") throw error;
    return "unknown";
  }
}
