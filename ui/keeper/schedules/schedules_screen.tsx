// SPDX-License-Identifier: AGPL-3.0-or-later

import { path, useShell } from "../../core/hooks/shell.ts";
import type { Action } from "../../core/parts/button.tsx";
import { Empty } from "../../core/parts/load.tsx";
import { Page } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import type { Cadence } from "../api/replies.ts";
import { useDenial } from "../api/session.ts";
import { PagedTable } from "../parts/fetched.tsx";
import { jobStatusOf, Status } from "../parts/status.tsx";
import { When } from "../parts/values.tsx";
import { describeAction, describeTarget, describeTiming } from "./describe.ts";

const COLUMNS: readonly Column<Cadence>[] = [
  {
    title: "Name",
    width: 140,
    grow: 2,
    cell: ({ cadence_id, name }) => <Link to={path`/schedules/${cadence_id}`}>{name}</Link>,
  },
  {
    title: "Next job",
    width: 100,
    cell: (row) => row.enabled ? <When time={row.next_run_at} /> : <Status value="paused" />,
  },
  {
    title: "Last job",
    width: 112,
    cell: ({ last_error, last_skipped, last_status: status, last_drift: drift }) =>
      last_error && !last_skipped
        ? <Status value="failed" />
        : status
        ? <Status value={jobStatusOf({ status, drift })} />
        : <When time={null} />,
  },
  { title: "Action", width: 160, grow: 2, isSpare: true, cell: describeAction },
  { title: "Targets", width: 160, grow: 2, isSpare: true, cell: describeTarget },
  { title: "Repeats", width: 160, grow: 2, isSpare: true, cell: describeTiming },
];

/** Lists schedules. */
export function SchedulesScreen() {
  const { navigate } = useShell();
  const create: Action = {
    label: "Create schedule",
    kind: "primary",
    icon: "plus",
    key: "c",
    disabled: useDenial()("cadence.create"),
    run: () => navigate("/new-schedule"),
  };
  return (
    <Page
      title="Schedules"
      summary="Drift checks, scenarios and commands that repeat"
      actions={[create]}
      fill
    >
      <PagedTable<Cadence>
        main
        path="/cadences"
        label="Schedules"
        columns={COLUMNS}
        idOf={(row) => row.cadence_id}
        onOpen={(row) => navigate(path`/schedules/${row.cadence_id}`)}
        empty={
          <Empty icon="clock" title="No schedules yet" help="soul-stack/commands-and-schedules">
            Create a schedule, for example to check all incarnations for drift every night.
          </Empty>
        }
      />
    </Page>
  );
}
