// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a health check preset reads, and the two questions that it answers. @module */

import {
  asText,
  type KubernetesPod,
  readPod,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";

/** The times against which a status counts as fresh. */
export interface CheckTimes {
  readonly nowMs: number;
  /** The last event that a status must reflect, such as the end of a drain; 0 if there is none. */
  readonly sinceMs: number;
}

/** The cluster during one run of the checks. */
export interface Evidence extends CheckTimes {
  /** The objects at an API path. Each path is requested once in a run. */
  list(path: string): Promise<readonly Tree[]>;
}

/** Returns the values for which an object fails, or `undefined` if it passes. */
export type Judge = (object: Tree) => string | undefined | Promise<string | undefined>;

/** The logic of a preset. */
export interface Preset {
  /** Whether the data has its full redundancy, so that any node may go down. */
  isRedundant(evidence: Evidence): Judge | Promise<Judge>;
  /** Whether the data survives the loss of these nodes, which may be drained or down already. */
  survives(evidence: Evidence, nodes: readonly string[]): Judge | Promise<Judge>;
}

/** The text at a path of keys, or an empty one. */
export function textAt(object: unknown, ...path: readonly string[]): string {
  return asText(valueAt(object, ...path));
}

/** The objects of a core resource in the namespace of an object. */
export function listBeside(
  evidence: Evidence,
  object: Tree,
  resource: string,
): Promise<readonly Tree[]> {
  const namespace = encodeURIComponent(textAt(object, "metadata", "namespace"));
  return evidence.list(`/api/v1/namespaces/${namespace}/${resource}`);
}

/** The pods in the namespace of an object that are ready and not terminating. */
export async function listReadyPods(evidence: Evidence, object: Tree): Promise<KubernetesPod[]> {
  return (await listBeside(evidence, object, "pods")).map(readPod)
    .filter(({ isReady, isTerminating }) => isReady && !isTerminating);
}

/** A wipe may cost one of the configured copies, and never the last. */
export function copiesToKeep(configured: number): number {
  return Math.max(1, configured - 1);
}
