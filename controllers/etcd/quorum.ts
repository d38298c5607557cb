// SPDX-License-Identifier: AGPL-3.0-or-later

/** The majority arithmetic of etcd. Count voting members only: learners have no vote. @module */

/** A control plane that has not joined etcd after this time no longer delays the others, in ms. */
export const JOIN_TIMEOUT_MS = 10 * 60_000;

/** Whether this many members are a majority of the voters. */
export function isQuorum(members: number, voters: number): boolean {
  return members * 2 > voters;
}

/** How many voters may fail without the loss of quorum. */
export function faultTolerance(voters: number): number {
  return Math.max(0, Math.ceil(voters / 2) - 1);
}

/**
 * Whether a rollout may take one voter down. A cluster of one or two never keeps its quorum then, so
 * the rollout only requires that every other voter is healthy.
 */
export function canSpareOne(voters: number, healthyOthers: number): boolean {
  return faultTolerance(voters) === 0
    ? healthyOthers >= voters - 1
    : isQuorum(healthyOthers, voters);
}
