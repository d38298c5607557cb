// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists runs, and names their pages. @module */

import type { ReactNode } from "react";
import { path, useShell } from "../../core/hooks/shell.ts";
import type { Column } from "../../core/parts/table.tsx";
import { Link } from "../../core/parts/text.tsx";
import type { Run } from "../api/replies.ts";
import { PagedTable } from "../parts/fetched.tsx";
import { Status } from "../parts/status.tsx";
import { When } from "../parts/values.tsx";

/** The path of a run, which is the same for its page and in the API. */
export function runPath(incarnation: string, id: string): string {
  return path`/incarnations/${incarnation}/runs/${id}`;
}

/** The form for `converge`, which starts from the incarnation's current input. */
export function convergePath(incarnation: string): string {
  return path`/incarnations/${incarnation}/run?scenario=converge`;
}

/** Returns a function that opens a new run, or its incarnation if the operator may not see runs. */
export function useShowRun(
  incarnation: string,
  denial: (permission: string) => string | undefined,
): (id: string) => void {
  const { navigate, message } = useShell();
  return (id) => {
    if (denial("incarnation.history") === undefined) return navigate(runPath(incarnation, id));
    navigate(path`/incarnations/${incarnation}`);
    message.set({ text: "The run has started" });
  };
}

export function titleOf({ kind, scenario, dry_run }: Pick<Run, "kind" | "scenario" | "dry_run">) {
  if (kind === "drift") return "Drift check";
  return `${scenario || kind}${dry_run ? " (check mode)" : ""}`;
}

/** A drift check that found drift or left tasks unchecked has succeeded only as a run. */
export function statusOf({ status, drift_summary }: Run): string {
  if (status !== "success") return status;
  return drift_summary?.drifted ? "drift" : drift_summary?.unsupported ? "unchecked" : status;
}

export function durationOf({ started_at, finished_at }: Run): string {
  const endMs = finished_at === null ? Date.now() : Date.parse(finished_at);
  const seconds = Math.max(0, Math.round((endMs - Date.parse(started_at)) / 1000));
  if (seconds < 60) return seconds === 0 ? "< 1 s" : `${seconds} s`;
  return `${Math.floor(seconds / 60)} min ${seconds % 60} s`;
}

const INCARNATION: Column<Run> = {
  title: "Incarnation",
  width: 100,
  grow: 2,
  cell: ({ incarnation }) => incarnation,
};

const COLUMNS: readonly Column<Run>[] = [
  {
    title: "Run",
    grow: 2,
    cell: (run) => <Link to={runPath(run.incarnation, run.apply_id)}>{titleOf(run)}</Link>,
  },
  { title: "Status", width: 112, cell: (run) => <Status value={statusOf(run)} /> },
  { title: "Started", width: 100, isSpare: true, cell: (run) => <When time={run.started_at} /> },
  { title: "Duration", width: 100, isSpare: true, cell: durationOf },
  { title: "Operator", isSpare: true, cell: (run) => run.started_by_aid },
];
const ALL_COLUMNS = COLUMNS.toSpliced(1, 0, INCARNATION);

/** `main` is for the list of all runs, which also names their incarnations. */
export function RunsTable(
  { route, main = false, ...table }: {
    route: string;
    empty: ReactNode;
    filters?: ReactNode;
    isFiltered?: boolean;
    main?: boolean;
  },
) {
  const { navigate } = useShell();
  return (
    <PagedTable<Run>
      path={route}
      label="Runs"
      columns={main ? ALL_COLUMNS : COLUMNS}
      idOf={(run) => run.apply_id}
      onOpen={(run) => navigate(runPath(run.incarnation, run.apply_id))}
      pageSize={main ? 200 : 10}
      {...table}
      main={main}
    />
  );
}
