// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one schedule: its settings, its actions, and the jobs that it has started. @module */

import { useState } from "react";
import { path, useParam, useShell } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Facts, Page, Panel } from "../../core/parts/page.tsx";
import type { Column } from "../../core/parts/table.tsx";
import { Code, Link, Text } from "../../core/parts/text.tsx";
import { count, formatList, formatNumber } from "../../core/text/format.ts";
import { withQuery } from "../api/client.ts";
import type { Cadence } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { Fetched, PagedTable, Pager } from "../parts/fetched.tsx";
import { jobStatusOf, Status } from "../parts/status.tsx";
import { Refusal, RequestDialog, useSubmission } from "../parts/submit.tsx";
import { Values, When } from "../parts/values.tsx";
import { runPath } from "../runs/runs_table.tsx";
import { describeAction, describeTarget, describeTiming } from "./describe.ts";
import { OVERLAP } from "./timing_fields.tsx";

interface Job {
  readonly voyage_id: string;
  readonly status: string;
  readonly drift?: string;
  readonly created_at: string;
  readonly summary: Record<"total" | "succeeded" | "failed" | "skipped", number>;
}

interface Target {
  readonly target_id: string;
  readonly target_kind: string;
  readonly status: string;
  readonly apply_id?: string;
  readonly message?: string;
  readonly drift?: string;
  readonly stdout?: string;
  readonly stderr?: string;
}

const COLUMNS: readonly Column<Job>[] = [
  { title: "Started", width: 100, cell: (job) => <When time={job.created_at} /> },
  { title: "Status", cell: (job) => <Status value={jobStatusOf(job)} /> },
  {
    title: "Targets",
    grow: 2,
    cell: ({ drift, summary: { succeeded, failed, skipped, total } }) =>
      `${formatNumber(succeeded)} of ${formatNumber(total)} ${drift ? "ran" : "succeeded"}${
        failed > 0 ? `, ${formatNumber(failed)} failed` : ""
      }${skipped > 0 ? `, ${formatNumber(skipped)} skipped` : ""}`,
  },
];

const TARGETS_PER_PAGE = 100;

export function ScheduleScreen({ params: [id = ""] }: { params: readonly string[] }) {
  const { navigate } = useShell();
  const route = path`/cadences/${id}`;
  const remote = useQuery<Cadence>(route);
  const [cadence, denial, toggle] = [remote.value, useDenial(), useSubmission()];
  const [isDeleting, setDeleting] = useState(false);
  const [job, setJob] = useParam("job");
  const verb = cadence?.enabled ? "disable" : "enable";
  const actions: Action[] = cadence === undefined ? [] : [
    {
      label: cadence.enabled ? "Pause" : "Resume",
      kind: cadence.enabled ? undefined : "primary",
      disabled: toggle.busy || denial(`cadence.${verb}`),
      run: () => toggle.send((client) => client.send("POST", `${route}/${verb}`)),
    },
    {
      label: "Edit",
      disabled: denial("cadence.update"),
      run: () => navigate(path`/schedules/${id}/edit`),
    },
    {
      label: "Delete",
      kind: "danger",
      disabled: denial("cadence.delete"),
      run: () => setDeleting(true),
    },
  ];
  return (
    <Page
      title={cadence?.name ?? "Schedule"}
      crumbs={[{ label: "Schedules", to: "/schedules" }]}
      badge={cadence && <Status pill value={cadence.enabled ? "active" : "paused"} />}
      summary={cadence && describeTiming(cadence)}
      actions={actions}
      panel={job && <JobPanel key={job} id={job} onClose={() => setJob("")} />}
    >
      <Refusal what="change the schedule" error={toggle.error} />
      {cadence?.last_skipped && (
        <Notice>The last time was skipped, because the previous job was still running.</Notice>
      )}
      {cadence?.last_error && !cadence.last_skipped && (
        <Notice tone="attention" title="The last job could not start">
          <Text lines value={cadence.last_error} />
        </Notice>
      )}
      {cadence && cadence.removed_targets.length > 0 && (
        <Notice tone="changing" title="Some targets no longer exist">
          {`Jobs skip ${
            formatList(cadence.removed_targets)
          }. Edit the schedule to change its targets.`}
        </Notice>
      )}
      <Fetched of={remote} what="this schedule">
        {(cadence) => (
          <Columns aside={<Settings cadence={cadence} />}>
            <Card title="Jobs" flush>
              <PagedTable<Job>
                path={`${route}/runs`}
                label="Jobs"
                columns={COLUMNS}
                idOf={(row) => row.voyage_id}
                onOpen={(row) => setJob(row.voyage_id)}
                pageSize={12}
                empty={<p className="muted">{describeNoJobs(cadence)}</p>}
              />
            </Card>
          </Columns>
        )}
      </Fetched>
      {isDeleting && (
        <RequestDialog
          title={`Delete ${cadence?.name}?`}
          submit="Delete"
          isDestructive
          request={(client) => client.send("DELETE", route).then(() => navigate("/schedules"))}
          onClose={() => setDeleting(false)}
        >
          <p>No more jobs start. A job that is running continues, and past runs are kept.</p>
        </RequestDialog>
      )}
    </Page>
  );
}

function describeNoJobs({ last_status, last_run_at }: Cadence): string {
  if (last_status) return "The jobs have targets that your permissions do not cover.";
  return last_run_at ? "The earlier jobs have been cleaned up." : "No job has started yet.";
}

function Input({ cadence: { command, input } }: { cadence: Cadence }) {
  if (command) return <Code label="Command" text={command} />;
  if (input) return <Values value={input} label="Input" none="No input is given." />;
  return (
    <p className="muted">
      It is not shown: it may have secrets, or your permissions do not cover all targets.
    </p>
  );
}

function Settings({ cadence }: { cadence: Cadence }) {
  return (
    <>
      <Card title="Details">
        <Facts
          items={[
            ["Action", describeAction(cadence)],
            ["Targets", describeTarget(cadence)],
            ["Next job", cadence.enabled && <When key="next" time={cadence.next_run_at} />],
            ["On overlap", OVERLAP[cadence.overlap_policy]],
            ["Batch size", cadence.batch],
            ["Maximum failures", cadence.max_failures],
            ["Runs as", cadence.run_as_aid],
          ]}
        />
      </Card>
      <Card title={cadence.kind === "command" ? "Command" : "Input"}>
        <Input cadence={cadence} />
      </Card>
    </>
  );
}

function JobPanel({ id, onClose }: { id: string; onClose(): void }) {
  const [offset, setOffset] = useState(0);
  const remote = useQuery<{ targets: readonly Target[]; total: number }>(
    withQuery(path`/voyages/${id}/targets`, { with_output: true, offset, limit: TARGETS_PER_PAGE }),
  );
  return (
    <Panel title="Job" onClose={onClose}>
      <Fetched of={remote} what="the targets">
        {({ targets, total }) => (
          <>
            <p className="muted">{count(total, "target")}</p>
            <ul className="list">
              {targets.map((target) => <TargetResult key={target.target_id} target={target} />)}
            </ul>
            <Pager offset={offset} limit={TARGETS_PER_PAGE} total={total} onChange={setOffset} />
          </>
        )}
      </Fetched>
    </Panel>
  );
}

function TargetResult({ target }: { target: Target }) {
  const { target_id: name, apply_id, message, stdout = "", stderr = "" } = target;
  return (
    <li className="stack tight">
      <div className="row">
        <span className="grow">
          {apply_id && target.target_kind === "incarnation"
            ? <Link to={runPath(name, apply_id)}>{name}</Link>
            : <Text value={name} />}
        </span>
        <Status value={jobStatusOf(target)} />
      </div>
      {message && <Text lines value={message} />}
      {stdout + stderr !== "" && <Code label={`Output of ${name}`} text={stdout + stderr} />}
    </li>
  );
}
