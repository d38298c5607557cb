// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the result of one task on one host: its error, diff and output. @module */

import { path } from "../../core/hooks/shell.ts";
import { Notice } from "../../core/parts/badge.tsx";
import { Diff } from "../../core/parts/diff.tsx";
import { Facts, Panel } from "../../core/parts/page.tsx";
import { Code, Link, Text } from "../../core/parts/text.tsx";
import { withQuery } from "../api/client.ts";
import type { CommandOutput, Listing, TaskResult } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { Fetched } from "../parts/fetched.tsx";
import { Status } from "../parts/status.tsx";
import { type GridRow, inMode } from "./grid.tsx";
import type { TaskColumn } from "./grid_model.ts";

/** The name under which a run lists the tasks with `on: keeper`. */
const KEEPER = "(keeper)";

const OMISSIONS = {
  secret: "The output is not kept, because the command received a secret.",
  register: "Standard output is not kept, because the task registers it. It may be a secret.",
  limit: "The output is not kept, because this run has reached its limit for stored output.",
};

function Output({ output: { stdout, stderr, truncated, omitted } }: { output: CommandOutput }) {
  return (
    <>
      {Object.entries({ "Standard output": stdout, "Standard error": stderr }).map((
        [label, text],
      ) =>
        text && (
          <div key={label} className="stack tight">
            <h3>{label}</h3>
            <Code label={label} text={text} />
          </div>
        )
      )}
      {truncated && <p className="muted">The command printed more. Only a part is kept.</p>}
      {omitted && <p className="muted">{OMISSIONS[omitted]}</p>}
    </>
  );
}

export function ResultDetails({ result }: { result: TaskResult }) {
  const { error, diff, output, no_log } = result;
  // The notes of a failed command repeat its last lines.
  const printed = new Set(`${output?.stdout ?? ""}\n${output?.stderr ?? ""}`.split("\n"));
  const notes = result.notes.filter((note) => !printed.has(note));
  const isEmpty = !error && !diff && !output && notes.length === 0;
  return (
    <>
      {error && (
        <Notice tone="attention" title="Error">
          <Text lines value={error} />
        </Notice>
      )}
      {notes.length > 0 && (
        <p className="task-notes">
          <Text lines value={notes.join("\n")} />
        </p>
      )}
      {diff && <h3>Diff</h3>}
      {diff && (
        <Diff
          unified={diff.replace(/^(?:--- .*\n\+\+\+ .*\n)?(?:@@ -[01][, ].*\n)?/, "")}
        />
      )}
      {output && <Output output={output} />}
      {no_log && <p className="muted">The task has no_log, so only its status is kept.</p>}
      {isEmpty && !no_log && <p className="muted">No diff and no output.</p>}
    </>
  );
}

/** The side panel for a cell of the grid. Without a column, it shows the host. */
export function ResultPanel(
  { route, row: { sid, outcome, error, cells }, column, isDry, onClose }: {
    route: string;
    row: GridRow;
    column: TaskColumn | undefined;
    isDry: boolean;
    onClose(): void;
  },
) {
  const cell = column && cells?.get(column);
  const results = useQuery<Listing<TaskResult>>(
    cell &&
      withQuery(`${route}/tasks`, { sid, plan_index: cell.planIndex, limit: 1, with_output: true }),
    false,
  );
  const status = column ? cell?.status : outcome;
  const attempts = results.value?.items[0]?.attempts ?? 0;
  return (
    <Panel title={column ? column.name || column.module : sid} onClose={onClose}>
      <Facts
        items={[
          ["Status", status && <Status key="status" value={inMode(status, isDry)} />],
          [
            "Host",
            sid === KEEPER ? "The Keeper" : <Link key="host" to={path`/hosts/${sid}`}>{sid}</Link>,
          ],
          ["Module", column?.module],
          ["Source", column?.place],
          ["Attempts", attempts > 1 && attempts],
        ]}
      />
      {!column && error && (
        <Notice tone="attention" title="Error">
          <Text lines value={error} />
        </Notice>
      )}
      {column && !cell && <p className="muted">This host has no result for this task.</p>}
      {cell && (
        <Fetched of={results} what="the result">
          {({ items: [result] }) => result && <ResultDetails result={result} />}
        </Fetched>
      )}
    </Panel>
  );
}
