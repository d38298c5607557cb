// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one run, which follows it live. @module */

import { useEffect, useMemo, useState } from "react";
import { both } from "../../core/connection/remote.ts";
import { path, useParam, useShell } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card, Grid } from "../../core/parts/card.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize } from "../../core/text/format.ts";
import type { Incarnation, Run, RunStarted } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Status } from "../parts/status.tsx";
import { Refusal, RequestDialog, useSubmission } from "../parts/submit.tsx";
import { Values, When } from "../parts/values.tsx";
import { useProgress, useRun } from "./follow.ts";
import { findBlocker, useRecovery } from "./recovery.tsx";
import { ResultPanel } from "./result.tsx";
import { ResultsView, rowsOf } from "./results_view.tsx";
import { convergePath, durationOf, runPath, statusOf, titleOf, useShowRun } from "./runs_table.tsx";

export function RunScreen({ params: [name = "", id = ""] }: { params: readonly string[] }) {
  const { navigate } = useShell();
  const [route, home] = [runPath(name, id), path`/incarnations/${name}`];
  const progress = useProgress(route);
  const hasEnded = progress.value?.hasEnded === true;
  const remote = useRun(route, hasEnded);
  const owner = useQuery<Incarnation>(home);
  useEffect(() => void (hasEnded && owner.retry()), [hasEnded]);
  const [run, results] = [remote.value, progress.value?.results];
  const denial = useDenial(owner.value?.name);
  const recovery = useRecovery(owner.value?.last_run === id ? owner.value : undefined, denial);
  const [applying, showRun] = [useSubmission(), useShowRun(name, denial)];
  const runDenial = denial("incarnation.run") ?? (owner.value && findBlocker(owner.value, false));
  const [isCanceling, setCanceling] = useState(false);
  const [[sid, setSid], [task, setTask]] = [useParam("host"), useParam("task")];
  const rows = useMemo(() => run && results ? rowsOf(run, results) : [], [run, progress.value]);
  const row = rows.find((each) => each.sid === sid);
  const column = task === "" ? undefined : results?.columns[Number(task) - 1];
  const open = (host = "", index = -1): void => {
    setSid(host);
    setTask(index < 0 ? "" : String(index + 1));
  };
  const actions: Action[] = [...recovery.actions];
  if (run?.status === "applying") {
    const disabled = denial("incarnation.run");
    actions.push({ label: "Cancel run", kind: "danger", disabled, run: () => setCanceling(true) });
  } else if (run?.can_apply && run.kind === "scenario") {
    actions.push({
      label: "Apply these changes",
      kind: recovery.actions.length ? undefined : "primary",
      disabled: applying.busy || runDenial,
      run: () =>
        applying.send(async (client) => {
          const { apply_id = "" } = await client.send<RunStarted>("POST", `${route}/apply`);
          showRun(apply_id);
        }),
    });
  } else if (run?.can_apply && statusOf(run) === "drift") {
    actions.push({
      label: "Fix drift",
      kind: "primary",
      disabled: runDenial,
      run: () => navigate(convergePath(name)),
    });
  }
  const failure = rows.find(({ outcome }) => outcome === "failed" || outcome === "orphaned");
  const showFailure = (): void =>
    open(
      failure?.sid,
      results?.columns.findIndex((each) =>
        ["failed", "timed_out"].includes(failure?.cells?.get(each)?.status ?? "")
      ),
    );
  return (
    <Page
      title={run ? titleOf(run) : "Run"}
      crumbs={[{ label: "Incarnations", to: "/incarnations" }, { label: name, to: home }]}
      badge={run && (
        <span role="status">
          <Status pill value={statusOf(run)} />
        </span>
      )}
      summary={run && <Summary run={run} waiting={progress.value?.waiting} />}
      actions={actions}
      panel={row && run && (
        <ResultPanel
          route={route}
          row={row}
          column={column}
          isDry={run.dry_run}
          onClose={() => open()}
        />
      )}
    >
      <Refusal what="apply these changes" error={applying.error} />
      <Fetched of={both(remote, progress)} what="this run">
        {([run, { results }]) => (
          <>
            {run.error && (
              <Notice tone={run.status === "cancelled" ? "offline" : "attention"}>
                <div className="row">
                  <span className="grow run-error">
                    <Text lines value={run.error} />
                  </span>
                  {failure && <Button label="Show failure" run={showFailure} />}
                </div>
              </Notice>
            )}
            {run.dry_run && run.status === "success" && !run.can_apply && (
              <Notice>This check is outdated. Check again to see the current changes.</Notice>
            )}
            {run.is_partial && (
              <Notice>The run left out hosts or tasks, so it did not change the state.</Notice>
            )}
            <ResultsView
              rows={rows}
              columns={results.columns}
              isDry={run.dry_run}
              open={row && { sid, column }}
              onOpen={({ sid }, column) => open(sid, column && results.columns.indexOf(column))}
            />
            <Details run={run} />
          </>
        )}
      </Fetched>
      {recovery.dialog}
      {isCanceling && (
        <RequestDialog
          title="Cancel this run?"
          submit="Cancel run"
          isDestructive
          request={(client) => client.send("POST", `${route}/cancel`)}
          onClose={() => setCanceling(false)}
        >
          <p>
            Running programs are stopped, and the remaining tasks do not start.
            {!run?.dry_run && " Changes are not rolled back, and the incarnation is locked."}
          </p>
        </RequestDialog>
      )}
    </Page>
  );
}

function Summary({ run, waiting }: { run: Run; waiting: string | null | undefined }) {
  return (
    <span className="row dotted">
      <span>
        Started <When time={run.started_at} />
        {run.started_by_aid && <Text value={` by ${run.started_by_aid}`} />}
      </span>
      <span>{durationOf(run)}</span>
      {run.dry_run && <span>No host is changed</span>}
      {waiting && <Text value={capitalize(waiting)} />}
    </span>
  );
}

function Details({ run }: { run: Run }) {
  const { limit_hosts, tags, skip_tags, skip_offline, batch, max_failures } = run.selection ?? {};
  return (
    <Grid>
      <Card title="Input">
        <Values value={run.input} label="Input" none="No input was given." />
      </Card>
      <Card title="Details">
        <Facts
          items={[
            ["Service", `${run.service} at ${run.ref} (${run.commit.slice(0, 8)})`],
            ["Limit", limit_hosts?.join(", ")],
            ["Tags", tags?.join(", ")],
            ["Skipped tags", skip_tags?.join(", ")],
            ["Offline hosts", skip_offline && "Skipped"],
            ["Batch size", batch],
            ["Maximum failures", max_failures],
            ["Run ID", <Text key="id" mono value={run.apply_id} />],
            [
              "Audit log",
              <Link key="audit" to={path`/audit?q=${run.apply_id}`}>Events of this run</Link>,
            ],
          ]}
        />
      </Card>
    </Grid>
  );
}
