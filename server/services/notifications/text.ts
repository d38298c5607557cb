// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats a message as plain text. @module */

import {
  definitionOf,
  EVENT_SEVERITIES,
  summaryOf,
  urgencyOf,
} from "../../../resources/notifications/events.ts";
import { type Alert, plainLine } from "../../../controllers/notifications/findings.ts";

const MAX_TITLE_LENGTH = 200;

/** The highest severity of the alerts. */
export function severityOf(alerts: readonly Alert[]): string {
  return EVENT_SEVERITIES[Math.max(0, ...new Set(alerts.map(({ event }) => urgencyOf(event))))] ??
    "";
}

/** One line with the counts of all events. It contains no text that a machine chose. */
export function titleOf(alerts: readonly Alert[]): string {
  const open = alerts.filter(({ status }) => status !== "resolved");
  const resolved = alerts.filter(({ status }) => status === "resolved");
  const [cluster, ...others] = new Set(alerts.map(({ cluster }) => cluster));
  const place = cluster && others.length === 0 ? `cluster ${cluster}: ` : "";
  const text = open.length === 0
    ? `[resolved] ${place}${countsOf(resolved)}`
    : `[${severityOf(open)}] ${place}${countsOf(open)}`;
  const rest = open.length > 0 && resolved.length > 0 ? `; resolved: ${countsOf(resolved)}` : "";
  return plainLine(text + rest, MAX_TITLE_LENGTH);
}

function countsOf(alerts: readonly Alert[]): string {
  return [...Map.groupBy(alerts, ({ event }) => event)].map(([event, some]) =>
    summaryOf({ event, count: some.reduce((sum, { count }) => sum + count, 0) })
  ).join("; ");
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

/** The title and all details. Alerts that do not fit into `maxLength` are only counted. */
export function textOf(alerts: readonly Alert[], maxLength: number): string {
  const lines = [titleOf(alerts)];
  // Leaves room for the line that counts the remaining alerts.
  let room = maxLength - MAX_TITLE_LENGTH - 50;
  for (const [index, alert] of alerts.entries()) {
    const tag = alert.status === "resolved" ? "resolved" : definitionOf(alert.event).severity;
    const heading = alerts.length > 1 ? ["", `[${tag}] ${headingOf(alert)}`] : [];
    const details = detailsOf(alert).map((line) => `- ${line}`);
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
