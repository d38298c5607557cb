// SPDX-License-Identifier: AGPL-3.0-or-later

/** The kinds by which events are filtered. @module */

/** Their names are published. */
export const EVENT_KINDS = [
  "change",
  "rollout",
  "rollback",
  "outage",
  "problem",
  "drain",
  "repair",
  "backup",
  "restore",
  "machine",
  "release",
] as const;

/** The kind of an event. */
export type EventKind = typeof EVENT_KINDS[number];
