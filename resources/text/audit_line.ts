// SPDX-License-Identifier: AGPL-3.0-or-later

/** Formats audit log events as table rows. @module */

/** One event of the audit log. */
export interface AuditLine {
  readonly event_type: string;
  readonly event_ts: number;
  readonly resource_type?: string;
  readonly resource_id?: string;
  readonly cluster_id?: string;
  readonly event_data: Readonly<Record<string, Readonly<Record<string, unknown>> | undefined>>;
}

/** The cells of a row: time, actor, address, event type, cluster and target. */
export function auditCells(line: AuditLine): string[] {
  const { session, [line.event_type]: details = {} } = line.event_data;
  // The sort order of a search in the audit log says nothing about the event.
  const values = Object.entries(details).flatMap(([key, value]) =>
    key.startsWith("order_by") ? [] : [value]
  );
  const what = [line.resource_type?.split(".")[0], line.resource_id, ...values];
  return [
    new Date(line.event_ts).toISOString().replace(/\.\d+/, ""),
    session?.email ?? "-",
    session?.ip_address ?? "-",
    line.event_type,
    line.cluster_id ?? "-",
    what.filter((part) => typeof part === "string").join(" "),
  ].map(String);
}
