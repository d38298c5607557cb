// SPDX-License-Identifier: AGPL-3.0-or-later

import { useDebounced } from "../../core/hooks/debounced.ts";
import { path, useParam, useShell } from "../../core/hooks/shell.ts";
import type { Action } from "../../core/parts/button.tsx";
import { FilterField, Select } from "../../core/parts/form.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import { withQuery } from "../api/client.ts";
import type { Incarnation } from "../api/replies.ts";
import { useDenial } from "../api/session.ts";
import { PagedTable } from "../parts/fetched.tsx";
import { incarnationStatusOf, Status, statusOptions } from "../parts/status.tsx";
import { StatusCounts } from "../parts/status_counts.tsx";
import { Chips, When } from "../parts/values.tsx";
import { runPath } from "../runs/runs_table.tsx";
import { FirstSteps } from "./first_steps.tsx";

const STATUSES = statusOptions([
  "ready",
  "applying",
  "drift",
  "unchecked",
  "error_locked",
  "migration_failed",
  "destroying",
  "destroy_failed",
]);

const COLUMNS: readonly Column<Incarnation>[] = [
  {
    title: "Name",
    grow: 2,
    cell: ({ name }) => <Link to={path`/incarnations/${name}`}>{name}</Link>,
  },
  { title: "Status", cell: (row) => <Status value={incarnationStatusOf(row)} /> },
  { title: "Service", width: 100, isSpare: true, cell: ({ service }) => service },
  { title: "Version", width: 100, isSpare: true, cell: ({ service_version }) => service_version },
  {
    title: "Covens and traits",
    width: 180,
    grow: 2,
    isSpare: true,
    cell: (row) => <Chips {...row} />,
  },
  { title: "Updated", width: 100, isSpare: true, cell: (row) => <When time={row.updated_at} /> },
  {
    title: "Last run",
    width: 88,
    grow: 0,
    isSpare: true,
    cell: ({ name, last_run }) => last_run && <Link to={runPath(name, last_run)}>Open</Link>,
  },
];

function filterOf(status: string): Record<string, string> {
  if (status === "unchecked") return { status: "ready", drift_check: status };
  return status === "ready" ? { status, exclude_drift_check: "unchecked" } : { status };
}

/** Lists incarnations with their status. */
export function IncarnationsScreen() {
  const { navigate } = useShell();
  const [[text, setText], [status, setStatus]] = [useParam("q"), useParam("status")];
  const q = useDebounced(text);
  const create: Action = {
    label: "Create incarnation",
    kind: "primary",
    icon: "plus",
    key: "c",
    disabled: useDenial()("incarnation.create"),
    run: () => navigate("/new-incarnation"),
  };
  return (
    <Page
      title="Incarnations"
      summary="Instances of services, each with its hosts and state"
      actions={[create]}
      fill
    >
      <PagedTable<Incarnation>
        main
        isFiltered={Boolean(text || status)}
        filters={
          <>
            <StatusCounts
              page="/incarnations"
              statuses={["ready", "applying", "drift", "unchecked", "error_locked"]}
              routeOf={(status) => withQuery("/incarnations", filterOf(status))}
            />
            <div className="row">
              <FilterField label="Filter by name or service" value={text} onChange={setText} />
              <Select
                inline
                label="Status"
                options={STATUSES}
                value={status}
                onChange={setStatus}
              />
            </div>
          </>
        }
        path={withQuery("/incarnations", { q, ...filterOf(status) })}
        label="Incarnations"
        columns={COLUMNS}
        idOf={({ name }) => name}
        onOpen={({ name }) => navigate(path`/incarnations/${name}`)}
        empty={q || status
          ? <Empty title="No incarnation matches the filter" />
          : !create.disabled
          ? <FirstSteps create={create} />
          : (
            <Empty icon="cluster" title="No incarnations yet" help="soul-stack/web-interface">
              An incarnation is a service from Git on a set of hosts.
            </Empty>
          )}
      />
    </Page>
  );
}
