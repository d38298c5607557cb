// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the upgrades, CA rotations and cluster deletions that are in progress. @module */

import { type Resource, writtenMs } from "../../../lib/cosi/resource.ts";
import { OngoingTask } from "../../../resources/cluster/cluster_statuses.ts";
import type { Remote } from "../../core/connection/remote.ts";
import { useFleet } from "../../core/hooks/fleet.ts";
import { path, useHost } from "../../core/hooks/host.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Empty, Load } from "../../core/parts/load.tsx";
import { type Column, Table } from "../../core/parts/table.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";

type Task = Resource<typeof OngoingTask>;

function progressOf({ spec: { details } }: Task): { text: string; error: string } {
  if (details.case === undefined) return { text: "", error: "" };
  if (details.case === "destroy") return { text: details.value.phase, error: "" };
  const { status, error } = details.value;
  return {
    text: [status, "step" in details.value && details.value.step].filter(Boolean).join(": "),
    error,
  };
}

function pageOf({ spec: { details, resourceId } }: Task): string {
  if (details.case === "machineUpgrade") return path`/machines/${resourceId}`;
  return path`/clusters/${resourceId}` + (details.case?.endsWith("Upgrade") ? "/upgrade" : "");
}

/** The title of a machine's task ends with its UUID. */
function TaskLink({ task }: { task: Task }) {
  const { title, resourceId } = task.spec;
  const name = useFleet().value?.find(({ id }) => id === resourceId)?.name ?? resourceId;
  return (
    <Link to={pageOf(task)}>
      <Text value={title.replace(/\S+$/, (word) => word === resourceId ? name : word)} />
    </Link>
  );
}

const COLUMNS: readonly Column<Task>[] = [
  {
    title: "Task",
    width: 240,
    grow: 2,
    cell: (task) => <TaskLink task={task} />,
  },
  {
    title: "State",
    grow: 0,
    cell: (task) =>
      progressOf(task).error
        ? <Badge tone="attention">failing</Badge>
        : <Badge tone="changing">in progress</Badge>,
  },
  {
    title: "Current step",
    width: 240,
    grow: 4,
    cell: (task) => progressOf(task).error || progressOf(task).text,
  },
  { title: "Updated", grow: 0, cell: (task) => <Time ms={writtenMs(task.metadata)} /> },
];

/** Renders the "In progress" tab. */
export function RunningTasks({ of }: { of: Remote<readonly Task[]> }) {
  const { navigate } = useHost();
  return (
    <Load
      of={of}
      what="tasks"
      needs="Reader"
      empty={
        <Empty title="No tasks in progress">
          Upgrades, CA rotations and removals of clusters are listed here while they run.
        </Empty>
      }
    >
      {(rows) => (
        <Table
          main
          label="Tasks"
          rows={rows}
          idOf={(task) => task.metadata.id}
          columns={COLUMNS}
          onOpen={(task) => navigate(pageOf(task))}
        />
      )}
    </Load>
  );
}
