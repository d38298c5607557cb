// SPDX-License-Identifier: AGPL-3.0-or-later

/** The page of one incarnation: its status, state, drift, runs and hosts. @module */

import { useState } from "react";
import { codeOf } from "../../../lib/base/errors.ts";
import { path, useShell } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import type { Action } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Dialog } from "../../core/parts/dialog.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Facts, Page } from "../../core/parts/page.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import type { IncarnationWithHosts, Json, Listing, RunStarted } from "../api/replies.ts";
import { useDenial, useQuery } from "../api/session.ts";
import { Fetched } from "../parts/fetched.tsx";
import { JournalCard } from "../parts/journal_card.tsx";
import { incarnationStatusOf, Status, toneOf } from "../parts/status.tsx";
import { Refusal, useSubmission } from "../parts/submit.tsx";
import { Chips, Values, When } from "../parts/values.tsx";
import { findBlocker, isLocked, unfinishedCreationOf, useRecovery } from "../runs/recovery.tsx";
import { runPath, RunsTable, useShowRun } from "../runs/runs_table.tsx";
import { DriftCard } from "./drift_card.tsx";
import { MembersCard } from "./members_card.tsx";

const HEADLINES: Readonly<Record<string, string>> = {
  applying: "A run is in progress",
  destroying: "The incarnation is being destroyed",
  error_locked: "A failed run has locked this incarnation",
  migration_failed: "A failed migration of the state has locked this incarnation",
  destroy_failed: "A failed destroy run has locked this incarnation",
  drift: "The hosts may differ from the state: run converge on all hosts to bring them in line",
  unchecked: "The last drift check was incomplete, so the hosts may differ from the state",
};

export function IncarnationScreen({ params: [name = ""] }: { params: readonly string[] }) {
  const { navigate } = useShell();
  const route = path`/incarnations/${name}`;
  const remote = useQuery<IncarnationWithHosts>(route, 3_000);
  const [incarnation, denial, check] = [remote.value, useDenial(name), useSubmission()];
  const recovery = useRecovery(incarnation, denial);
  const showRun = useShowRun(name, denial);
  const historyDenial = denial("incarnation.history");
  const checkDrift = (): void =>
    check.send((client) =>
      client.send<RunStarted>("POST", `${route}/drift-checks`).then(
        ({ apply_id = "" }) => showRun(apply_id),
        // The check may need input that the state does not have.
        (error) =>
          codeOf(error) === "invalidArgument"
            ? navigate(`${route}/check-drift`)
            : Promise.reject(error),
      )
    );
  const runDenial = denial("incarnation.run") ?? (incarnation && findBlocker(incarnation, true));
  const actions: Action[] = incarnation === undefined ? [] : [...recovery.actions, {
    label: "Run scenario",
    kind: isLocked(incarnation) ? undefined : "primary",
    key: "r",
    icon: "play",
    disabled: runDenial,
    run: () => navigate(`${route}/run`),
  }, {
    label: "Check drift",
    disabled: check.busy || (denial("incarnation.check-drift") ?? findBlocker(incarnation, true)),
    run: checkDrift,
  }];
  return (
    <Page
      title={name}
      crumbs={[{ label: "Incarnations", to: "/incarnations" }]}
      badge={incarnation && <Status pill value={incarnationStatusOf(incarnation)} />}
      summary={incarnation && `${incarnation.service} at ${incarnation.service_version}`}
      actions={actions}
    >
      <Refusal what="check for drift" error={check.error} />
      <Fetched of={remote} what="this incarnation">
        {(incarnation) => (
          <>
            <StatusNotice incarnation={incarnation} />
            <Columns aside={<Aside incarnation={incarnation} />}>
              {!historyDenial && incarnation.status !== "applying" && (
                <JournalCard title="Journal" route={`${route}/journal`} closeDenial={runDenial} />
              )}
              <StateCard route={route} incarnation={incarnation} historyDenial={historyDenial} />
              {!historyDenial && (
                <DriftCard
                  key={incarnation.status}
                  route={route}
                  incarnation={incarnation}
                  runDenial={runDenial}
                />
              )}
              <Card title="Runs" flush>
                {historyDenial ? <p className="muted">{historyDenial}.</p> : (
                  <RunsTable
                    route={`${route}/runs`}
                    empty={<p className="muted">No runs yet.</p>}
                  />
                )}
              </Card>
            </Columns>
          </>
        )}
      </Fetched>
      {recovery.dialog}
    </Page>
  );
}

function StatusNotice({ incarnation }: { incarnation: IncarnationWithHosts }) {
  const { name, status_details: details, last_run } = incarnation;
  const status = incarnationStatusOf(incarnation);
  const creation = unfinishedCreationOf(incarnation);
  const title = creation
    ? `The scenario ${creation} has not finished: run it again on all hosts`
    : HEADLINES[status];
  const run = status !== "unchecked" && (details?.apply_id ?? last_run);
  if (title === undefined) return null;
  return (
    <Notice tone={toneOf(status)} title={title}>
      {details?.reason && (
        <p className="run-error">
          <Text lines value={details.reason} />
        </p>
      )}
      {run && <Link to={runPath(name, run)}>Open the run</Link>}
    </Notice>
  );
}

function Aside({ incarnation }: { incarnation: IncarnationWithHosts }) {
  const { covens, traits } = incarnation;
  return (
    <>
      <Card title="Details">
        <Facts
          items={[
            ["Service", incarnation.service],
            ["Version", `${incarnation.service_version} (${incarnation.commit.slice(0, 8)})`],
            ["Covens", covens.length > 0 && <Chips key="covens" covens={covens} />],
            [
              "Traits",
              Object.keys(traits).length > 0 && <Chips key="traits" covens={[]} traits={traits} />,
            ],
            ["Created", <When key="created" time={incarnation.created_at} />],
            ["Created by", incarnation.created_by_aid],
          ]}
        />
      </Card>
      <MembersCard incarnation={incarnation} />
    </>
  );
}

interface StateChange {
  readonly scenario: string;
  readonly apply_id: string;
  readonly state_before: Json;
  readonly state_after: Json;
  readonly changed_by_aid: string | null;
  readonly created_at: string;
}

function StateCard({ route, incarnation, historyDenial }: {
  route: string;
  incarnation: IncarnationWithHosts;
  historyDenial: string | undefined;
}) {
  const [isOpen, setOpen] = useState(false);
  const history = useQuery<Listing<StateChange>>(isOpen ? `${route}/history?limit=20` : undefined);
  return (
    <Card
      title="State"
      actions={[{
        label: "State history",
        disabled: historyDenial,
        run: () => setOpen(true),
      }]}
    >
      <Values value={incarnation.state} label="State" none="No scenario has stored a value yet." />
      {isOpen && (
        <Dialog wide title="State history" onClose={() => setOpen(false)}>
          <Fetched of={history} what="the state history">
            {({ items }) =>
              items.length === 0
                ? <p className="muted">No run has succeeded yet.</p>
                : items.map((change, index) => (
                  <div key={index} className="stack tight">
                    <span className="row dotted">
                      <Link to={runPath(incarnation.name, change.apply_id)}>
                        {change.scenario || "upgrade"}
                      </Link>
                      <span>
                        <When time={change.created_at} />
                      </span>
                      <Text value={change.changed_by_aid ?? ""} />
                    </span>
                    <Diff
                      before={JSON.stringify(change.state_before, null, 2)}
                      after={JSON.stringify(change.state_after, null, 2)}
                    />
                  </div>
                ))}
          </Fetched>
        </Dialog>
      )}
    </Card>
  );
}
