// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows the result of an incarnation's last drift check. @module */

import { useShell } from "../../core/hooks/shell.ts";
import { Card } from "../../core/parts/card.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { count, formatNumber } from "../../core/text/format.ts";
import { withQuery } from "../api/client.ts";
import type { Incarnation, Listing, Run, TaskResult } from "../api/replies.ts";
import { useQuery } from "../api/session.ts";
import { Fetched } from "../parts/fetched.tsx";
import { When } from "../parts/values.tsx";
import { ResultDetails } from "../runs/result.tsx";
import { convergePath, runPath } from "../runs/runs_table.tsx";

const MAX_SHOWN = 5;

/** `runDenial` says why the operator cannot start a run now. */
export function DriftCard(
  { route, incarnation, runDenial }: {
    route: string;
    incarnation: Incarnation;
    runDenial: string | undefined;
  },
) {
  const { navigate } = useShell();
  const checks = useQuery<Listing<Run>>(withQuery(`${route}/runs`, { kind: "drift", limit: 1 }));
  const [check] = checks.value?.items ?? [];
  const isOutdated = check !== undefined && !holds(check, incarnation);
  const hasDrift = !isOutdated && Boolean(check?.drift_summary?.drifted);
  const fix = () => navigate(convergePath(incarnation.name));
  return (
    <Card
      title="Drift"
      actions={hasDrift ? [{ label: "Fix drift", disabled: runDenial, run: fix }] : []}
      summary={check && (
        <>
          Checked <When time={check.started_at} />
        </>
      )}
    >
      <Fetched of={checks} what="the drift checks">
        {() =>
          check === undefined
            ? (
              <p className="muted">
                Not checked yet. A drift check compares the hosts with the state, and changes
                nothing.
              </p>
            )
            : <Report check={check} isOutdated={isOutdated} hasDrift={hasDrift} />}
      </Fetched>
    </Card>
  );
}

/** Whether the incarnation still has the result of a check. A run or a new member ends it. */
function holds({ drift_summary: summary }: Run, { drift_check }: Incarnation): boolean {
  if (summary === null) return true;
  const isClean = summary.drifted + summary.unsupported + summary.failed === 0;
  return isClean ? drift_check === "clean" : drift_check !== null;
}

function describeCheck({ status, error, drift_summary: summary }: Run): string {
  if (status === "applying") return "A check is running.";
  if (summary === null) return `The check failed: ${error}`;
  const { clean, drifted, unsupported, failed } = summary;
  return [
    drifted > 0 && `${count(drifted, "host has", "hosts have")} drifted`,
    clean > 0 && `${count(clean, "host matches", "hosts match")} the state`,
    unsupported > 0 &&
    `${count(unsupported, "host has", "hosts have")} tasks that cannot be checked`,
    failed > 0 && `${count(failed, "host")} could not be checked`,
  ].filter(Boolean).join(", ") + ".";
}

function Report(
  { check, isOutdated, hasDrift }: { check: Run; isOutdated: boolean; hasDrift: boolean },
) {
  const route = runPath(check.incarnation, check.apply_id);
  const { items = [], total = 0 } = useQuery<Listing<TaskResult>>(
    hasDrift ? withQuery(`${route}/tasks`, { status: "changed", limit: MAX_SHOWN }) : undefined,
    false,
  ).value ?? {};
  return (
    <>
      <p>
        <Text
          value={isOutdated
            ? "The last check is outdated: the hosts may have changed since."
            : describeCheck(check)}
        />{" "}
        <Link to={route}>Open the check</Link>
      </p>
      {items.map((result, index) => (
        <details key={index} open={index === 0}>
          <summary>
            <Text value={result.sid} />: <Text value={result.name || result.module} />
          </summary>
          <div className="stack tight">
            <ResultDetails result={result} />
          </div>
        </details>
      ))}
      {total > items.length && (
        <p className="muted">The check lists {formatNumber(total - items.length)} more.</p>
      )}
    </>
  );
}
