// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Shows the most recent audit events. Reading the audit log is itself audited, so the list is not
 * polled.
 *
 * @module
 */

import { AuditLogOrderByDir, ManagementService } from "../../../proto/gen/omni/management_pb.ts";
import { auditCells, type AuditLine } from "../../../resources/text/audit_line.ts";
import { useCall } from "../../core/hooks/call.ts";
import { useParam } from "../../core/hooks/host.ts";
import { Button } from "../../core/parts/button.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Code, Time } from "../../core/parts/text.tsx";
import { csv } from "../../core/text/safe.ts";
import { download } from "../../core/text/transfer.ts";
import { count, formatNumber } from "../../core/text/format.ts";
import { useChangeFilter } from "./filter.ts";

interface Row {
  readonly id: string;
  readonly line: AuditLine;
  readonly cells: readonly string[];
}

const MOST = 1_000;

/** Programs read the export, so its header does not follow the column titles. */
const CSV_HEADER = ["When", "Who", "From", "Event", "Cluster", "What"];

const COLUMNS: readonly Column<Row>[] = [
  { title: "Time", width: 100, grow: 0, cell: ({ line }) => <Time ms={line.event_ts} /> },
  { title: "User", width: 110, grow: 2, cell: ({ cells }) => cells[1] },
  { title: "Event", width: 160, cell: ({ cells }) => cells[3] },
  { title: "Details", width: 240, grow: 4, isSpare: true, cell: ({ cells }) => cells[5] },
  { title: "Cluster", width: 90, isSpare: true, cell: ({ cells }) => cells[4] },
  { title: "Source", width: 110, grow: 0, isSpare: true, cell: ({ cells }) => cells[2] },
];

/** Renders the "Audit log" tab. */
export function AuditEvents() {
  const { search, cluster, since, sinceMs } = useChangeFilter();
  const [current, setCurrent] = useParam("event");
  const events = useCall(async (api, signal) => {
    const rows: Row[] = [];
    const request = { search, clusterId: cluster, orderByDir: AuditLogOrderByDir.DESC };
    for await (
      const { id, auditLog } of api.client(ManagementService).readAuditLog(request, { signal })
    ) {
      const line = JSON.parse(new TextDecoder().decode(auditLog)) as AuditLine;
      if (
        line.event_ts < sinceMs() ||
        rows.push({ id: String(id), line, cells: auditCells(line) }) >= MOST
      ) break;
    }
    return rows;
  }, [search, cluster, since]);
  const open = events.value?.find(({ id }) => id === current);
  return (
    <Load
      of={events}
      what="the audit log"
      needs="Auditor"
      empty={
        <Empty icon="search" title="No event matches">
          The filter is matched as one phrase against all fields of an event.
        </Empty>
      }
    >
      {(rows) => (
        <>
          <Table
            main
            label="Audit log"
            rows={rows}
            idOf={({ id }) => id}
            columns={COLUMNS}
            onOpen={({ id }) => setCurrent(id)}
          />
          <div className="row">
            <span className="muted grow">
              {rows.length < MOST
                ? count(rows.length, "event")
                : `The last ${formatNumber(MOST)} events; "batuta ctl audit" prints all`}
            </span>
            <Button label="Refresh" icon="refresh" run={events.retry} />
            <Button
              label="Export CSV"
              icon="download"
              run={() =>
                download(
                  "audit.csv",
                  csv([CSV_HEADER, ...rows.map(({ cells }) => cells)]),
                )}
            />
          </div>
          {open && (
            <Dialog title={`Event ${open.id}`} onClose={() => setCurrent("")}>
              <Code label="Event" text={JSON.stringify(open.line, undefined, 2)} />
            </Dialog>
          )}
        </>
      )}
    </Load>
  );
}
