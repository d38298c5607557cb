// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kinds of operations in a cluster's progress, for the server and its clients. @module */

const ROLLOUT_KINDS = ["config", "talos", "kubernetes", "reboot", "rotation"] as const;

/** The kind of an operation that is a rollout. */
export type RolloutKind = (typeof ROLLOUT_KINDS)[number];

/** Whether an operation of this kind changes running machines in turn, behind the health gate. */
export function isRollout(kind: string): kind is RolloutKind {
  return ROLLOUT_KINDS.some((each) => each === kind);
}

/** Tells an operation from the others of its cluster, some of which may have the same kind. */
export function keyOfOperation<T extends { readonly kind: string }>(
  operation: T,
  all: readonly T[],
): string {
  return `${operation.kind}/${
    all.filter(({ kind }) => kind === operation.kind).indexOf(operation)
  }`;
}
