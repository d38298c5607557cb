// SPDX-License-Identifier: AGPL-3.0-or-later

/** The events that notifications report, and the types of targets that receive them. @module */

/** The severities of Prometheus alerts, from the least to the most urgent. */
export const EVENT_SEVERITIES = ["info", "warning", "critical"] as const;

/** The services to which the server can send. */
export const TARGET_TYPES = [
  "webhook",
  "alertmanager",
  "slack",
  "mattermost",
  "telegram",
  "email",
] as const;

/** The type of a target. */
export type TargetType = typeof TARGET_TYPES[number];

/** The default of a target's delay against flapping. */
export const DEFAULT_DELAY_SECONDS = 120;

/** Describes an event. */
export interface EventDefinition {
  /**
   * A `problem` has a start and a resolution. A `notice` is a condition that is reported once. An
   * `occurrence` happens at one moment.
   */
  readonly kind: "problem" | "notice" | "occurrence";
  readonly severity: typeof EVENT_SEVERITIES[number];
  /** The summary for one subject. */
  readonly one: string;
  /** The summary for several subjects, after their number. */
  readonly many: string;
}

function event(
  kind: EventDefinition["kind"],
  severity: EventDefinition["severity"],
  one: string,
  many: string,
): EventDefinition {
  return { kind, severity, one, many };
}

/** All events. Their names are published. */
// deno-fmt-ignore
export const EVENTS = {
  ClusterUnavailable: event("problem", "critical", "the Kubernetes API is unavailable", "Kubernetes APIs are unavailable"),
  UpgradeFailed: event("problem", "critical", "an upgrade failed", "upgrades failed"),
  MachineLost: event("problem", "warning", "a machine is lost", "machines are lost"),
  ClusterNotReady: event("problem", "warning", "the cluster is not ready", "clusters are not ready"),
  ActionRequired: event("problem", "warning", "action is required", "resources require action"),
  MachineRefused: event("problem", "warning", "a machine is refused", "machines are refused"),
  BackupFailed: event("problem", "warning", "an etcd backup failed", "etcd backups failed"),
  BackupOverdue: event("problem", "warning", "an etcd backup is overdue", "etcd backups are overdue"),
  ServerBackupFailed: event("problem", "warning", "a backup of the server failed", "backups of the server failed"),
  ServerBackupOverdue: event("problem", "critical", "a backup of the server is overdue", "backups of the server are overdue"),
  CredentialExpiring: event("problem", "warning", "a certificate or key is expiring", "certificates or keys are expiring"),
  GitDrift: event("occurrence", "warning", "drift from a git source was corrected", "git sources corrected drift"),
  PatchReverted: event("occurrence", "warning", "a config patch was reverted automatically", "config patches were reverted automatically"),
  UpgradeAborted: event("notice", "warning", "an upgrade did not reach its target", "upgrades did not reach their target"),
  MachineJoined: event("occurrence", "info", "a machine joined", "machines joined"),
  UpgradeStarted: event("notice", "info", "an upgrade started", "upgrades started"),
  UpgradeFinished: event("notice", "info", "an upgrade finished", "upgrades finished"),
  VersionAvailable: event("notice", "info", "a new version is available", "new versions are available"),
} as const;

/** The name of an event. */
export type EventName = keyof typeof EVENTS;

/** The events that end an UpgradeStarted alert. */
export const UPGRADE_OUTCOMES: readonly string[] = ["UpgradeFinished", "UpgradeAborted"];

/** The event of a test message, which no filter can name. */
export const TEST_EVENT = "Test";

const TEST = event("notice", "info", "this is a test notification", "test notifications");

/** The definition of a stored event name. */
export function definitionOf(name: string): EventDefinition {
  return Object.hasOwn(EVENTS, name) ? EVENTS[name as EventName] : TEST;
}

/** The position of an event's severity in {@linkcode EVENT_SEVERITIES}. */
export function urgencyOf(name: string): number {
  return EVENT_SEVERITIES.indexOf(definitionOf(name).severity);
}

/** Summarizes an event in lower case, such as "200 machines are lost". */
export function summaryOf(alert: { readonly event: string; readonly count: number }): string {
  const { one, many } = definitionOf(alert.event);
  return alert.count === 1 ? one : `${alert.count} ${many}`;
}
