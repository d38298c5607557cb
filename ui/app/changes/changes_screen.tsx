// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Changes page: change history, tasks in progress and the audit log. @module */

import { useState } from "react";
import { HistoryService, type PastChange } from "../../../proto/gen/batuta/history_pb.ts";
import { nameOf } from "../../../resources/auth/names.ts";
import { mapRemote } from "../../core/connection/remote.ts";
import { READS_HISTORY, useCall } from "../../core/hooks/call.ts";
import { path, useParam } from "../../core/hooks/host.ts";
import { usePermissions } from "../../core/hooks/permissions.ts";
import { ResourceName } from "../../core/machines/resource_name.tsx";
import { Badge, type Tone } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { FilterField, Select } from "../../core/parts/form.tsx";
import { Empty, Load, onDemand } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Tabs } from "../../core/parts/tabs.tsx";
import { Labels, Link, Time } from "../../core/parts/text.tsx";
import { csv } from "../../core/text/safe.ts";
import { download } from "../../core/text/transfer.ts";
import { shortType } from "../../core/text/type_name.ts";
import { count, formatNumber } from "../../core/text/format.ts";
import { AuditEvents } from "./audit_events.tsx";
import { type ChangeRow, foldBatches } from "./batches.ts";
import { useChangeFilter } from "./filter.ts";
import { RunningTasks, useTasks } from "./tasks.tsx";

const ChangePanel = onDemand(async () => (await import("./change_panel.tsx")).ChangePanel);

const SPANS = [
  { value: "", label: "Any time" },
  { value: "1h", label: "Last hour" },
  { value: "24h", label: "Last 24 hours" },
  { value: "168h", label: "Last 7 days" },
];

/** Programs read the export, so its header does not follow the column titles. */
const CSV_HEADER = ["When", "Who", "Did", "Type", "ID", "Cluster"];

const VERB_TONES: Readonly<Record<string, Tone>> = { created: "running", deleted: "offline" };

const COLUMNS: readonly Column<ChangeRow>[] = [
  {
    title: "Time",
    width: 100,
    grow: 0,
    cell: (change) => <Time ms={change.timeMs} />,
    sort: (change) => change.timeMs,
  },
  {
    title: "User",
    isSpare: true,
    grow: 2,
    cell: (change) => nameOf(change.actor) || "–",
    sort: (change) => change.actor,
  },
  {
    title: "Action",
    width: 104,
    grow: 0,
    cell: ({ verb }) => <Badge tone={VERB_TONES[verb] ?? "free"}>{verb}</Badge>,
  },
  {
    title: "Type",
    isSpare: true,
    width: 140,
    grow: 2,
    cell: (change) => shortType(change.type),
    sort: (change) => change.type,
  },
  { title: "ID", grow: 3, cell: (row) => <Named {...row} />, sort: (change) => change.id },
  {
    title: "Cluster",
    isSpare: true,
    width: 80,
    cell: ({ cluster }) => cluster && <Link to={path`/clusters/${cluster}`}>{cluster}</Link>,
  },
];

function Named({ id, folded }: Pick<ChangeRow, "id" | "folded">) {
  return (
    <>
      <ResourceName id={id} />{" "}
      {folded > 0 && <span className="count">and {formatNumber(folded)} more</span>}
    </>
  );
}

const FIRST = 200;

/** Renders the Changes page. */
export function ChangesScreen() {
  const [[change, setChange], [tab]] = [useParam("change"), useParam("tab")];
  const tasks = useTasks();
  const panel = change && tab === "" && (
    <ChangePanel
      number={change}
      onClose={() => setChange("")}
    />
  );
  return (
    <Page
      title="Changes"
      help="access/security-model#audit-log"
      fill
      summary="Review and undo changes by users and service accounts"
      panel={panel}
    >
      <Tabs
        tabs={[
          {
            id: "changes",
            label: "Changes",
            render: () => (
              <>
                <Filters />
                <Changes />
              </>
            ),
          },
          {
            id: "tasks",
            label: "In progress",
            count: tasks.value?.length,
            render: () => <RunningTasks of={tasks} />,
          },
          {
            id: "audit",
            label: "Audit log",
            render: () => (
              <>
                <Filters />
                <AuditEvents />
              </>
            ),
          },
        ]}
      />
    </Page>
  );
}

function Filters() {
  const [[search, setSearch], [since, setSince], [cluster, setCluster]] = [
    useParam("q"),
    useParam("since"),
    useParam("cluster"),
  ];
  return (
    <div className="row">
      <FilterField
        label="Filter changes"
        placeholder="Filter by user, type, ID or cluster"
        value={search}
        onChange={setSearch}
      />
      <Select inline label="Time" value={since} onChange={setSince} options={SPANS} />
      {cluster && (
        <>
          <Labels labels={{ cluster }} />
          <Button label="All clusters" run={() => setCluster("")} />
        </>
      )}
    </div>
  );
}

function csvOf(changes: readonly PastChange[]): string {
  const lines = changes.map((
    { timeMs, actor, verb, type, id, cluster },
  ) => [new Date(timeMs).toISOString(), actor, verb, type, id, cluster]);
  return csv([CSV_HEADER, ...lines]);
}

function Changes() {
  const { search, cluster, since, sinceMs } = useChangeFilter();
  const [current, setCurrent] = useParam("change");
  const { may } = usePermissions();
  const [limit, setLimit] = useState(FIRST);
  const reply = useCall(
    (api, signal) =>
      api.client(HistoryService).listChanges({ search, cluster, limit, sinceMs: sinceMs() }, {
        signal,
      }),
    [search, cluster, since, limit],
    READS_HISTORY,
  );
  const total = reply.value?.total ?? 0;
  const [opened, setOpened] = useState<ReadonlySet<bigint>>(new Set());
  const open = ({ number }: PastChange): void => {
    setOpened(new Set(opened).add(number));
    setCurrent(String(number));
  };
  const isOpen = ({ number }: PastChange): boolean =>
    search !== "" || opened.has(number) || String(number) === current;
  const empty = search || cluster || since
    ? (
      <Empty icon="search" title="No change matches">
        Try fewer search words, or a longer time range.
      </Empty>
    )
    : (
      <Empty
        icon="history"
        title={may("Reader") ? "No changes yet" : "No changes that you can view"}
      >
        Changes made in the web interface, with batuta ctl or with omnictl are listed here with
        their diffs.
      </Empty>
    );
  return (
    <Load of={mapRemote(reply, ({ changes }) => changes)} what="changes" empty={empty}>
      {(rows) => (
        <>
          <Table
            main
            label="Changes"
            rows={foldBatches(rows, isOpen)}
            idOf={({ number }) => String(number)}
            columns={COLUMNS}
            current={current}
            onOpen={open}
            onMove={(row) => current && open(row)}
          />
          <div className="row">
            <span className="muted grow">
              {total > rows.length && `The last ${formatNumber(rows.length)} of `}
              {count(total, "change")}
            </span>
            {total > rows.length && <Button label="Show all" run={() => setLimit(0)} />}
            <Button
              label="Export CSV"
              icon="download"
              run={() => download("changes.csv", csvOf(rows))}
            />
          </div>
        </>
      )}
    </Load>
  );
}
