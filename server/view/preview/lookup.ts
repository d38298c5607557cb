// SPDX-License-Identifier: AGPL-3.0-or-later

/** Limits how long a plan waits for the pods of a cluster. @module */

import {
  type Collection,
  type ListCalls,
  listerOf,
  type ListObjects,
  readCollection,
} from "../../../adapters/kubernetes/collections.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { codeOf, formatError } from "../../../lib/base/errors.ts";

/** The wait for the first answer of the API, in ms. */
const ANSWER_MS = 4_000;

/** Once a cluster's API has answered, a plan waits this long for all its pods. @limit Clusters */
const ALL_PODS_MS = 10_000;

/** The reads of one part of a plan. */
export interface Lookup {
  readonly list: ListObjects;
  readonly signal: AbortSignal;
  /** Completes "unknown, because" for a failed read. Throws an error that the API has not caused. */
  whyUnknown(error: unknown): string;
}

/** Starts the time limits. */
export function startLookup(kubernetes: ListCalls, target: KubernetesTarget): Lookup {
  const [silence, limit] = [new AbortController(), AbortSignal.timeout(ALL_PODS_MS)];
  let hasAnswered = false;
  AbortSignal.timeout(ANSWER_MS).addEventListener("abort", () => hasAnswered || silence.abort());
  const signal = AbortSignal.any([silence.signal, limit]);
  const list = listerOf(kubernetes, target, { signal });
  const answered = <T>(objects: T): T => {
    hasAnswered = true;
    return objects;
  };
  return {
    signal,
    list: Object.assign((path: string) => list(path).then(answered), {
      reduced: <T>(collection: Collection<T>) => readCollection(list, collection).then(answered),
    }),
    whyUnknown: (error) => {
      if (limit.aborted) return "the pods are still being listed; ask again in a minute";
      if (signal.aborted) return "the Kubernetes API does not answer";
      if (codeOf(error) === undefined) throw error;
      return `a call to the Kubernetes API has failed (${formatError(error)})`;
    },
  };
}
