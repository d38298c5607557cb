// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the workloads whose pods run, but could not start again. @module */

import { REFERENCED } from "../../../adapters/kubernetes/cluster_objects.ts";
import { type ListObjects, readCollection } from "../../../adapters/kubernetes/collections.ts";
import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";
import type { ClusterPods, MissingObject } from "./replicas.ts";

const PARALLEL_READS = 8;

/** After so many failed reads, the remaining objects are not tried. */
const MAX_FAILURES = 8;

/**
 * By workload, a ConfigMap or a Secret that is gone. Only what both a ready pod and the template of
 * its controller require counts, because a replacement may come from either. If a kind cannot be
 * listed, its objects are read one by one, and one that cannot be read counts as missing.
 */
export async function findMissingObjects(
  { replicas, desired }: ClusterPods,
  { list, find }: { readonly list: ListObjects; readonly find: FindObject },
): Promise<Map<string, MissingObject>> {
  const needs = [...replicas].flatMap(([workload, pods]) => {
    const { references = [] } = desired.get(workload) ?? {};
    return references.flatMap((reference) => {
      const pod = pods.find((each) => each.isReady && each.references.includes(reference));
      const [kind = "", name = ""] = reference.split(" ");
      return pod === undefined ? [] : { workload, kind, namespace: pod.namespace, name };
    });
  });
  const [missing, inTurn] = [new Map<string, MissingObject>(), limitConcurrency(PARALLEL_READS)];
  const failures: string[] = [];
  const read = async (path: string): Promise<"found" | Omit<MissingObject, "name">> => {
    if (failures.length >= MAX_FAILURES) return { error: failures[0] };
    try {
      return await find(path) ? "found" : {};
    } catch (error) {
      failures.push(describeFailure(error));
      return { error: failures.at(-1) };
    }
  };
  for (const [kind, own] of Map.groupBy(needs, ({ kind }) => kind)) {
    const collection = REFERENCED[kind];
    if (collection === undefined) continue;
    const listed = new Set(
      await readCollection(list, collection).catch((error) => (describeFailure(error), [])),
    );
    const unlisted = own.filter(({ namespace, name }) => !listed.has(`${namespace}/${name}`));
    // The list may come from a cache.
    const results = await Promise.all(unlisted.map(({ namespace, name }) => {
      const path = `/api/v1/namespaces/${namespace}/${kind.toLowerCase()}s`;
      return inTurn(() => read(`${path}/${encodeURIComponent(name)}`));
    }));
    for (const [at, { workload, namespace, name }] of unlisted.entries()) {
      const result = results[at];
      if (result !== "found") {
        missing.set(workload, { name: `${kind} ${namespace}/${name}`, ...result });
      }
    }
  }
  return missing;
}

/** Throws an error that the API has not caused. */
function describeFailure(error: unknown): string {
  if (codeOf(error) === undefined || codeOf(error) === "cancelled") throw error;
  return formatError(error);
}
