// SPDX-License-Identifier: AGPL-3.0-or-later

/** The status of one git source: errors, changes with their diffs, and managed resources. @module */

import { listedNames } from "../../../lib/base/words.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { GitSourceReason } from "../../../resources/reasons/git_sources.ts";
import { path, pathOf, useParam } from "../../core/hooks/host.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Card, Columns } from "../../core/parts/card.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Facts } from "../../core/parts/page.tsx";
import { Table } from "../../core/parts/table.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import { MessageList } from "../../core/preview/preview_view.tsx";
import { capitalize } from "../../core/text/format.ts";
import { formatDurationField } from "../cluster/duration_field.ts";
import { RiskNotices } from "../cluster/risks.tsx";
import { describeFileError, shortCommit, type Source } from "./source_state.ts";

/** Further diffs start collapsed. */
const OPEN_DIFFS = 3;

function Changes({ titles, diffs }: { titles: readonly string[]; diffs: readonly string[] }) {
  return (
    <ul className="stack tight">
      {titles.map((title, at) => (
        <li key={at}>
          {diffs[at]
            ? (
              <details open={at < OPEN_DIFFS}>
                <summary>
                  <Text value={capitalize(title)} />
                </summary>
                <Diff unified={diffs[at] ?? ""} label={`Diff of ${title}`} />
              </details>
            )
            : <Text value={capitalize(title)} />}
        </li>
      ))}
    </ul>
  );
}

function Problem({ source: { status, tone, nextStep, edit, suspended } }: { source: Source }) {
  const [, setDialog] = useParam("dialog");
  const errors = status.errors.map(describeFileError);
  // The page has buttons for these two steps.
  const hasButton = status.confirmation !== "" || suspended && status.pending.length > 0;
  const hasRiskNotice = status.code === GitSourceReason.GitRiskNotAcknowledged.code &&
    status.held.some(({ risks }) => risks.length > 0) &&
    errors.length + status.destructive.length === 0;
  return status.code !== "" && !hasRiskNotice && (
    <Notice tone={tone} title={capitalize(status.message)}>
      <MessageList of={[...errors, ...status.destructive]} />
      {nextStep && !hasButton && <Text value={nextStep.replaceAll("`", '"')} />}
      {edit && (
        <div>
          <Button
            label={edit.label}
            needs="Admin"
            run={() => setDialog("edit")}
          />
        </div>
      )}
    </Notice>
  );
}

function Settings({ source: { settings, status, webhookUrl } }: { source: Source }) {
  const commit = (id: string) => id && <Text value={shortCommit(id)} mono />;
  return (
    <Card title="Repository">
      <Facts
        items={[
          ["URL", settings.url],
          ["Ref", settings.ref || "default branch"],
          ["Path", settings.path],
          ["Include", settings.include.join(", ")],
          ["Exclude", settings.exclude.join(", ")],
          ["Ignored files", listedNames(status.ignored.map(({ file }) => file))],
          ["Upgrades", settings.upgrades?.strategy ?? ""],
          [
            "Staged upgrade",
            status.stagedUpgrade && (
              <Link key="upgrade" to={path`/upgrades?upgrade=${status.stagedUpgrade}`}>
                {status.stagedUpgrade}
              </Link>
            ),
          ],
          ["Latest commit", commit(status.commit)],
          ["Applied commit", commit(status.appliedCommit) || "none yet"],
          ["Held back", status.held.map(({ name }) => name).join(", ")],
          ["Last write", status.appliedMs > 0 && <Time key="applied" ms={status.appliedMs} />],
          ["Poll interval", formatDurationField(settings.intervalSeconds)],
          ["Account", settings.account],
          [
            "Deletions",
            settings.allowDestructive ? "without a confirmation" : "need a confirmation",
          ],
          ["Host key", settings.hostKeys.join(", ")],
          ["Webhook", webhookUrl],
        ]}
      />
    </Card>
  );
}

function Inventory({ source: { status: { inventory } } }: { source: Source }) {
  const kindOf = (type: string) =>
    type === Cluster.type
      ? "Cluster"
      : type.startsWith("Machine")
      ? "Machine class"
      : "Access policy";
  return (
    <Card title="Managed resources" flush={inventory.length > 0}>
      {inventory.length === 0 ? <p className="muted">Nothing has been applied yet.</p> : (
        <Table
          label="Managed resources"
          rows={inventory}
          idOf={({ type, id }) => `${type}/${id}`}
          columns={[
            {
              title: "Name",
              cell: ({ type, id }) => (
                <Link to={pathOf({ namespace: "default", type, id })}>{id}</Link>
              ),
            },
            { title: "Kind", cell: ({ type }) => kindOf(type) },
            {
              title: "File",
              cell: ({ file }) => <Text value={file} mono />,
              grow: 2,
              isSpare: true,
            },
          ]}
        />
      )}
    </Card>
  );
}

/** Renders the status of a source. */
export function SourceDetails({ source }: { readonly source: Source }) {
  const { pending, pendingDiffs, drift, driftDiffs, driftMs } = source.status;
  return (
    <>
      <Problem source={source} />
      <RiskNotices risks={source.status.held.flatMap(({ risks }) => risks)} />
      <Columns aside={<Settings source={source} />}>
        {pending.length > 0 && (
          <Card title="Changes that are not applied" summary="from the server's state to git">
            <Changes titles={pending} diffs={pendingDiffs} />
          </Card>
        )}
        <Card
          title="Corrected drift"
          summary={drift.length > 0 && <Time ms={driftMs} />}
          help="clusters/git#drift-and-ownership"
        >
          {drift.length > 0
            ? <Changes titles={drift} diffs={driftDiffs} />
            : <p className="muted">No sync has had to undo a change that was made outside git.</p>}
        </Card>
        <Inventory source={source} />
      </Columns>
    </>
  );
}
