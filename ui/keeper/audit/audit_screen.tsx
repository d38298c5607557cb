// SPDX-License-Identifier: AGPL-3.0-or-later

/** The audit log, with a side panel for one event. @module */

import { useState } from "react";
import { useDebounced } from "../../core/hooks/debounced.ts";
import { useParam } from "../../core/hooks/shell.ts";
import { FilterField, Select } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Facts, Page, Panel } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Code, Link } from "../../core/parts/text.tsx";
import { withQuery } from "../api/client.ts";
import type { JsonObject } from "../api/replies.ts";
import { PagedTable } from "../parts/fetched.tsx";
import { formatValue, Values, When } from "../parts/values.tsx";
import { runPath } from "../runs/runs_table.tsx";

interface AuditEvent {
  readonly id: string;
  readonly type: string;
  readonly source: string;
  readonly archon_aid: string | null;
  readonly correlation_id: string | null;
  readonly payload: JsonObject;
  readonly created_at: string;
}

const SOURCES: Readonly<Record<string, string>> = {
  "": "All",
  api: "REST API",
  mcp: "MCP",
  soul_grpc: "Agent",
  keeper_internal: "Keeper",
  signal: "Signal",
};

/** Names schedules and jobs as the other pages do. */
function inPlainWords(name: string): string {
  return name.replace("cadence", "schedule").replace("voyage", "job");
}

/** The fields that name the object of an event come first. */
function summarize({ incarnation = null, sid = null, name = null, ...rest }: JsonObject): string {
  return Object.entries({ incarnation, sid, name, ...rest }).filter(([, value]) => value !== null)
    .map(([key, value]) => `${inPlainWords(key)}=${formatValue(value)}`).join("  ").slice(0, 300);
}

const COLUMNS: readonly Column<AuditEvent>[] = [
  { title: "Time", width: 100, grow: 0, cell: (event) => <When time={event.created_at} /> },
  { title: "Event", width: 130, grow: 2, cell: ({ type }) => inPlainWords(type) },
  { title: "Operator", width: 88, cell: (event) => event.archon_aid },
  {
    title: "Details",
    width: 200,
    grow: 4,
    isSpare: true,
    cell: ({ payload }) => summarize(payload),
  },
  {
    title: "Source",
    width: 96,
    grow: 0,
    isSpare: true,
    cell: ({ source }) => SOURCES[source] ?? source,
  },
];

export function AuditScreen() {
  const [[text, setText], [source, setSource]] = [useParam("q"), useParam("source")];
  const [open, setOpen] = useState<AuditEvent>();
  return (
    <Page
      title="Audit log"
      summary="Every change, newest first. Secrets are masked."
      panel={open && <EventPanel event={open} onClose={() => setOpen(undefined)} />}
      fill
    >
      <PagedTable<AuditEvent>
        main
        isFiltered={Boolean(text || source)}
        filters={
          <div className="row">
            <FilterField
              label="Filter by event, operator or details"
              value={text}
              onChange={setText}
            />
            <Select
              inline
              label="Source"
              options={Object.entries(SOURCES).map(([value, label]) => ({ value, label }))}
              value={source}
              onChange={setSource}
            />
          </div>
        }
        path={withQuery("/audit", { q: useDebounced(text), source })}
        label="Audit events"
        columns={COLUMNS}
        idOf={({ id }) => id}
        onOpen={setOpen}
        everyMs={30_000}
        empty={<Empty title="No event matches the filter" />}
      />
    </Page>
  );
}

function EventPanel({ event, onClose }: { event: AuditEvent; onClose(): void }) {
  const { correlation_id: id, payload: { incarnation } } = event;
  return (
    <Panel title={inPlainWords(event.type)} onClose={onClose}>
      <Facts
        items={[
          ["Time", new Date(event.created_at).toLocaleString()],
          ["Operator", event.archon_aid],
          ["Source", SOURCES[event.source] ?? event.source],
          typeof incarnation === "string" && id
            ? ["Run", <Link key="run" to={runPath(incarnation, id)}>{id}</Link>]
            : ["Correlation ID", id],
        ]}
      />
      <h3>Details</h3>
      <Values
        value={Object.fromEntries(
          Object.entries(event.payload).map(([key, value]) => [inPlainWords(key), value]),
        )}
        label="Details"
        none="The event has no details."
      />
      <details>
        <summary>As JSON</summary>
        <Code label="Payload" text={JSON.stringify(event.payload, null, 2)} />
      </details>
    </Panel>
  );
}
