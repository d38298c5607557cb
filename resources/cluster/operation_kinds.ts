// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kinds of operations in a cluster's progress, for the server and its clients. @module */

/** Whether an operation of this kind changes running machines in turn, behind the health gate. */
export function isRollout(kind: string): boolean {
  return ["config", "talos", "kubernetes", "reboot", "rotation"].includes(kind);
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
