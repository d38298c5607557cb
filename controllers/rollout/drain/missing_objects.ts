// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the workloads whose pods run, but could not start again. @module */

import { REFERENCED } from "../../../adapters/kubernetes/cluster_objects.ts";
import { type ListObjects, readCollection } from "../../../adapters/kubernetes/collections.ts";
import type { FindObject } from "../../../adapters/kubernetes/node_workloads.ts";
import { limitConcurrency } from "../../../lib/base/concurrency_limit.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { ClusterPods } from "./replicas.ts";

const PARALLEL_READS = 8;

/**
 * By workload, a ConfigMap or a Secret that is gone. Only what both a ready pod and the template of
 * its controller require counts, because a replacement may come from either. A kind that cannot be
 * listed has nothing missing.
 */
export async function findMissingObjects(
  { replicas, desired }: ClusterPods,
  { list, find }: { readonly list: ListObjects; readonly find: FindObject },
): Promise<Map<string, string>> {
  const needs = [...replicas].flatMap(([workload, pods]) => {
    const { references = [] } = desired.get(workload) ?? {};
    return references.flatMap((reference) => {
      const pod = pods.find((each) => each.isReady && each.references.includes(reference));
      const [kind = "", name = ""] = reference.split(" ");
      return pod === undefined ? [] : { workload, kind, namespace: pod.namespace, name };
    });
  });
  const [missing, inTurn] = [new Map<string, string>(), limitConcurrency(PARALLEL_READS)];
  for (const [kind, own] of Map.groupBy(needs, ({ kind }) => kind)) {
    const collection = REFERENCED[kind];
    if (collection === undefined) continue;
    try {
      const listed = new Set(await readCollection(list, collection));
      const unlisted = own.filter(({ namespace, name }) => !listed.has(`${namespace}/${name}`));
      // The list may come from a cache.
      const found = await Promise.all(
        unlisted.map(({ namespace, name }) =>
          inTurn(() =>
            find(
              `/api/v1/namespaces/${namespace}/${kind.toLowerCase()}s/${encodeURIComponent(name)}`,
            )
          )
        ),
      );
      for (const { workload, namespace, name } of unlisted.filter((_, at) => !found[at])) {
        missing.set(workload, `${kind} ${namespace}/${name}`);
      }
    } catch (error) {
      if (codeOf(error) === undefined || codeOf(error) === "cancelled") throw error;
    }
  }
  return missing;
}
