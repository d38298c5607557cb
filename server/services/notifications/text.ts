// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats a message as plain text. @module */

import {
  definitionOf,
  EVENT_SEVERITIES,
  summaryOf,
  urgencyOf,
} from "../../../resources/notifications/events.ts";
import { type Alert, plainLine } from "../../../controllers/fleet/notifications/findings.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { ctl } from "../../../lib/base/shell.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { describeRemedies } from "../../../resources/reasons/declared_remedies.ts";

const MAX_TITLE_LENGTH = 200;

/** The events that stand for one reason code. */
const CODE_OF_EVENT: Readonly<Record<string, string>> = {
  BackupFailed: BackupReason.EtcdBackupFailed.code,
  ServerBackupFailed: BackupReason.ServerBackupFailed.code,
};

/** The highest severity of the alerts. */
export function severityOf(alerts: readonly Alert[]): string {
  return EVENT_SEVERITIES[Math.max(0, ...new Set(alerts.map(({ event }) => urgencyOf(event))))] ??
    "";
}

/** It leads the other alerts of its cluster, even the critical ones. */
function isOpenCause({ isCause, status }: Alert): boolean {
  return isCause && status !== "resolved";
}

/** Beside its symptoms, a required action is named by its reason code. */
function summaryOfCause({ event, group }: Alert, count: number, hasSymptoms: boolean): string {
  if (group === EtcdReason.EtcdQuorumLost.code) return "etcd has lost its quorum";
  const summary = summaryOf({ event, count });
  return event === "ActionRequired" && hasSymptoms ? `${summary}: ${group}` : summary;
}

/**
 * One line that names the cause in the cluster with the most urgent event, or else that event, and
 * counts the others. No machine chose its text.
 */
export function titleOf(alerts: readonly Alert[]): string {
  const open = alerts.filter(({ status }) => status !== "resolved");
  const [cluster, ...others] = new Set(alerts.map(({ cluster }) => cluster));
  const place = cluster && others.length === 0 ? `cluster ${cluster}: ` : "";
  const shown = open.length > 0 ? open : alerts;
  const byUrgency = shown.toSorted((a, b) => urgencyOf(b.event) - urgencyOf(a.event));
  const [urgent] = byUrgency;
  const cause = byUrgency.find((each) => isOpenCause(each) && each.cluster === urgent?.cluster);
  const { event = "" } = cause ?? urgent ?? {};
  const named = shown.filter((each) =>
    each.event === event && (cause === undefined || each.group === cause.group)
  );
  const count = named.reduce((sum, each) => sum + each.count, 0);
  const more = alerts.length - named.length;
  const summary = cause ? summaryOfCause(cause, count, more > 0) : summaryOf({ event, count });
  const rest = more === 0 ? "" : ` (and ${more} more ${more === 1 ? "event" : "events"})`;
  const tag = open.length > 0 ? severityOf(open) : "resolved";
  return plainLine(`[${tag}] ${place}${summary}${rest}`, MAX_TITLE_LENGTH);
}

/** The summary of one alert, with its cluster. */
export function headingOf(alert: Alert): string {
  return plainLine(`${alert.cluster && `cluster ${alert.cluster}: `}${summaryOf(alert)}`);
}

/** One line for each message of an alert's subjects, with their names. */
export function detailsOf({ subjects, count, cluster, status }: Alert): string[] {
  const groups = Map.groupBy(subjects, ({ message }) => status === "resolved" ? "" : message);
  const lines = [...groups].map(([message, some]) => {
    const names = some.map(({ name }) => name).filter((name) => name !== cluster).join(", ");
    return [names, message].filter(Boolean).join(": ");
  }).filter(Boolean);
  return count > subjects.length ? [...lines, `and ${count - subjects.length} more`] : lines;
}

/**
 * The remedies of an open problem. A message may be read hours later, so it only describes them, and
 * leaves their commands to `explain`.
 */
export function remediesOf({ event, group, status }: Alert): string[] {
  const code = event === "ActionRequired" ? group : CODE_OF_EVENT[event];
  return status === "resolved" ? [] : describeRemedies(code ?? "");
}

function adviceLines(alert: Alert): string[] {
  const lines = remediesOf(alert).map((text, at) => `Remedy ${at + 1}: ${text}`);
  const command = ctl("explain", ...alert.cluster ? [alert.cluster] : []);
  return lines.length === 0 ? [] : [...lines, `For the steps that fit now, run: ${command}`];
}

/** The title and all details. Alerts that do not fit into `maxLength` are only counted. */
export function textOf(alerts: readonly Alert[], maxLength: number): string {
  const lines = [titleOf(alerts)];
  // Leaves room for the line that counts the remaining alerts.
  let room = maxLength - MAX_TITLE_LENGTH - 50;
  const causesFirst = alerts.toSorted((a, b) => Number(isOpenCause(b)) - Number(isOpenCause(a)));
  for (const [index, alert] of causesFirst.entries()) {
    const tag = alert.status === "resolved" ? "resolved" : definitionOf(alert.event).severity;
    const heading = alerts.length > 1 ? ["", `[${tag}] ${headingOf(alert)}`] : [];
    const details = [...detailsOf(alert).map((line) => `- ${line}`), ...adviceLines(alert)];
    const block = [...heading, ...details].join("\n");
    if (block.length >= room && index > 0) {
      lines.push("", `and ${alerts.length - index} more alerts`);
      break;
    }
    if (block === "") continue;
    lines.push(block.length < room ? block : `${block.slice(0, room - 2).toWellFormed()}…`);
    room -= block.length + 1;
  }
  return lines.join("\n");
}

/** The page of the web interface that shows the alerts. */
export function linkOf(serverUrl: string, alerts: readonly Alert[]): string {
  const [cluster, ...others] = new Set(alerts.map(({ cluster }) => cluster));
  const path = cluster && others.length === 0 ? `clusters/${encodeURIComponent(cluster)}` : "";
  return `${serverUrl}/ui/${path}`;
}
