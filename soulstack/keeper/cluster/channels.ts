// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The signals about hosts and runs. Each has a look at the rows behind it.
 *
 * @module
 */

export const CHANNELS = {
  /** Requests are due. */
  summons: "apply:summons",
  /** Runs, separated by spaces, have new answers. */
  answered: "apply:answered",
  /** A run was cancelled, or let go by its driver. */
  review: "apply:review",
  /** A certificate is no longer good. */
  revoked: "soul:revoked",
} as const;
