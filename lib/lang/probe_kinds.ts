// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kinds of probes that test a configuration change. @module */

/** The names are stored, and users can skip them. */
export const PROBE_KINDS = ["dns", "time", "container", "pull", "connect", "network"] as const;

/** One of {@linkcode PROBE_KINDS}. */
export type ProbeKind = typeof PROBE_KINDS[number];
