// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machine sets of a cluster by their short names. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import type { MachineSet } from "./machine_set.ts";

type SetResource = Resource<typeof MachineSet>;

/** The set with this ID, with or without the cluster's name in front. */
export function lookUpSet(
  sets: readonly SetResource[],
  cluster: string,
  word: string,
): SetResource | undefined {
  const withId = (id: string) => sets.find(({ metadata }) => metadata.id === id);
  return withId(word.trim()) ?? withId(`${cluster}-${word.trim()}`);
}

/** Like {@linkcode lookUpSet}, but throws `notFound`. */
export function findSet(sets: readonly SetResource[], cluster: string, word: string): SetResource {
  const found = lookUpSet(sets, cluster, word);
  if (found !== undefined) return found;
  throw new CodedError(
    "notFound",
    `Cannot find machine set "${word}" in cluster "${cluster}": its sets are ${
      namesOfSets(sets) || "none"
    }`,
  );
}

/** The IDs of sets, for a message. */
export function namesOfSets(sets: readonly SetResource[]): string {
  return sets.map(({ metadata }) => metadata.id).join(", ");
}
