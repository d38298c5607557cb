// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Prepares Kubernetes objects for diffs: removes fields that the API server sets, and hides Secret
 * values.
 *
 * @module
 */

import { asTree, type Tree, valueAt } from "../objects.ts";
import { OWNER } from "./inventory.ts";

const FILLED_IN = ["creationTimestamp", "generation", "managedFields", "resourceVersion", "uid"];
const BOOKKEEPING = [
  OWNER,
  "deprecated.daemonset.template.generation",
  "deployment.kubernetes.io/revision",
  // This annotation contains the whole object, including the values of a Secret.
  "kubectl.kubernetes.io/last-applied-configuration",
];

function without(tree: unknown, keys: readonly string[]): Record<string, unknown> {
  return Object.fromEntries(Object.entries(asTree(tree)).filter(([key]) => !keys.includes(key)));
}

/** Prepares an object for a diff. Secret values show only whether they differ from `before`. */
export function objectForDiff(object: Tree, before: Tree = object): Tree {
  const metadata = without(object.metadata, [...FILLED_IN, "annotations"]);
  const annotations = without(valueAt(object, "metadata", "annotations"), BOOKKEEPING);
  if (Object.keys(annotations).length > 0) metadata.annotations = annotations;
  const shown: Record<string, unknown> = { ...without(object, ["status"]), metadata };
  for (const field of object.kind === "Secret" ? ["data", "stringData"] : []) {
    if (!(field in object)) continue;
    shown[field] = Object.fromEntries(
      Object.entries(asTree(object[field])).map((
        [key, value],
      ) => [key, value === valueAt(before, field, key) ? "(hidden)" : "(hidden, changed)"]),
    );
  }
  return shown;
}
