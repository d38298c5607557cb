// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The timeout of waits that protect etcd. The operation never continues by itself after the
 * timeout. Instead the message asks for an operator, and names the command that forces it and the
 * consequences.
 *
 * @module
 */

import { sh } from "../../../lib/base/shell.ts";

/**
 * A wait that protects etcd requires action after this time. It is longer than a slow machine takes
 * to install, reboot and join etcd.
 *
 * @limit Clusters
 */
export const OPERATOR_TIMEOUT_MS = 30 * 60_000;

/** Users and their alerts match this text, so it must not change. */
const NEEDS_A_PERSON = "needs a person";

/** Adds the request for an operator to the message of a wait that has timed out. */
export function withTimeoutNotice(elapsedMs: number, reason: string, force: string): string {
  if (elapsedMs < OPERATOR_TIMEOUT_MS) return reason;
  return `${NEEDS_A_PERSON} after ${OPERATOR_TIMEOUT_MS / 60_000} minutes: ${reason}; ${force}`;
}

/** Describes the command that forces the removal of a control plane. */
export function describeForceRemoval(machine: string): string {
  return `"${sh`batuta ctl machine release ${machine}`}" ends the wait, and may leave its member in etcd ` +
    "and the cluster's keys on its disk (check with --dry-run)";
}
