// SPDX-License-Identifier: AGPL-3.0-or-later

/** The card that lists the current problems. @module */

import type {
  NotificationAlertSpec,
  NotificationProblem,
} from "../../../proto/gen/batuta/notification_pb.ts";
import { definitionOf, summaryOf } from "../../../resources/notifications/events.ts";
import { path } from "../../core/hooks/shell.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Link, Text, Time } from "../../core/parts/text.tsx";
import type { SilenceScope } from "./silences.tsx";

interface ProblemsProps {
  problems: readonly NotificationProblem[];
  /** Includes the problems that are not listed. */
  count: number;
  /** The targets whose last attempt failed. */
  failing: readonly string[];
  onSilence(scope: SilenceScope): void;
}

/** Renders the card. */
export function Problems({ problems, count, failing, onSilence }: ProblemsProps) {
  const describe = (name: string): string => failing.includes(name) ? `${name} (failing)` : name;
  const summary = count > problems.length ? `${problems.length} of ${count}` : count || undefined;
  return (
    <Card title="Current problems" summary={summary}>
      {problems.length === 0 && <Badge tone="running">No problems</Badge>}
      {problems.length > 0 && (
        <ul className="notification-list">
          {problems.map(({ alert, ...problem }) =>
            alert && (
              <Problem
                key={alert.key}
                {...{ ...problem, alert, onSilence }}
                targets={problem.targets.map(describe)}
              />
            )
          )}
        </ul>
      )}
    </Card>
  );
}

function Problem(
  { alert, isSilenced, targets, onSilence }:
    & Pick<NotificationProblem, "isSilenced" | "targets">
    & Pick<ProblemsProps, "onSilence">
    & { alert: NotificationAlertSpec },
) {
  const { event, cluster, subjects, count, startsMs } = alert;
  const { severity } = definitionOf(event);
  const details = [...Map.groupBy(subjects, ({ message }) => message)].map(([message, some]) =>
    [some.map(({ name }) => name).filter((name) => name !== cluster).join(", "), message]
      .filter(Boolean).join(": ")
  );
  return (
    <li>
      <Badge pill tone={severity === "critical" ? "attention" : "changing"}>{severity}</Badge>
      <div className="notification-text">
        <div className="row">
          <strong>{summaryOf(alert)}</strong>
          {cluster && (
            <span>
              in cluster <Link to={path`/clusters/${cluster}`}>{cluster}</Link>
            </span>
          )}
        </div>
        {details.map((line) => <Text key={line} value={line} />)}
        {count > subjects.length && <span>and {count - subjects.length} more</span>}
        <small className="muted">
          {targets.length > 0
            ? (
              <>
                Reported to {targets.join(", ")}; began <Time ms={startsMs} />
              </>
            )
            : "Not reported to a target"}
        </small>
      </div>
      {isSilenced
        ? <Badge tone="offline">silenced</Badge>
        : <Button label="Silence" needs="Admin" run={() => onSilence({ cluster, event })} />}
    </li>
  );
}
