// SPDX-License-Identifier: AGPL-3.0-or-later

/** The live form of `ctl explain`: root causes and next steps. @module */

import { type ReactNode, useState } from "react";
import { parseSeverity } from "../../../lib/base/reason.ts";
import type { Ref } from "../../../lib/cosi/resource.ts";
import type { Explanation, Obstacle } from "../../../proto/gen/batuta/view_pb.ts";
import { readableLine } from "../../../resources/text/log_line.ts";
import { path, pathOf } from "../hooks/host.ts";
import { useMachineLog } from "../hooks/log.ts";
import { useAnswer } from "../hooks/topic.ts";
import { Badge } from "../parts/badge.tsx";
import { CopyButton } from "../parts/button.tsx";
import { ReasonCode } from "../parts/help_link.tsx";
import { Load } from "../parts/load.tsx";
import { Code, Link, Text, Time } from "../parts/text.tsx";
import { capitalize, count, withLocalTimes } from "../text/format.ts";
import { IncidentCause } from "./incident_cause.tsx";
import { SeverityBadge } from "./severity_badge.tsx";
import { onlyCauses } from "../../../resources/reasons/problem_text.ts";
import { type ButtonOf, Remedies, Symptoms } from "./remedies.tsx";

/** The server explains at most this many resources. */
const MAX_REFS = 200;
const MAX_PROBLEMS = 20;
const MAX_NAMES = 5;
/** On a phone they precede the error, which more of them would push far down. */
const REMEDIES_ON_CARD = 2;
const LOG_LINES = 12;

/** Watches the explanation of resources. It has no value while nothing is waiting. */
function useExplanation(refs: readonly Ref[], mayGo = false) {
  const asked = refs.slice(0, MAX_REFS).map(({ namespace, type, id }) => ({ namespace, type, id }));
  const remote = useAnswer(
    asked.length === 0 ? undefined : { case: "explain", value: { refs: asked } },
    (one) => one.case === "explanation" ? one.value : undefined,
  );
  const obstacles = onlyCauses(remote.value?.obstacles ?? []).filter(({ isMissing }) =>
    !(mayGo && isMissing)
  );
  return { ...remote, value: remote.value && obstacles[0] && { ...remote.value, obstacles } };
}

/** Explains resources; equal reasons are grouped. */
export function Why({ refs, mayGo = false, isBrief = false }: {
  refs: readonly Ref[];
  /** The resources are being deleted, so a missing resource is no problem. */
  mayGo?: boolean;
  /** Follows a change that has just started: its normal waits are collapsed. */
  isBrief?: boolean;
}) {
  return (
    <div className="stack tight">
      <Load
        of={useExplanation(refs, mayGo)}
        what="the reasons"
        empty={
          <p>
            <Badge tone="running">No pending operations.</Badge>
          </p>
        }
      >
        {(found) => found && (isBrief ? <Brief {...found} /> : <Problems {...found} />)}
      </Load>
      {refs.length > MAX_REFS && (
        <p className="muted">
          Showing the first {MAX_REFS} of {count(refs.length, "resource")}.
        </p>
      )}
    </div>
  );
}

type Found = Pick<Explanation, "obstacles" | "text">;

function Brief({ obstacles, text }: Found) {
  const faults = obstacles.filter(({ isFault }) => isFault);
  if (faults.length > 0) return <Problems obstacles={faults} text={text} />;
  return (
    <>
      <Badge tone="changing">In progress</Badge>
      <Fold title="Details">
        <Problems obstacles={obstacles} text={text} />
      </Fold>
    </>
  );
}

function Problems({ obstacles, text }: Found) {
  const more = obstacles.length - MAX_PROBLEMS;
  return (
    <>
      <ul className="list" aria-label="Pending operations">
        {obstacles.slice(0, MAX_PROBLEMS).map((one) => (
          <Problem key={one.code + one.reason} obstacle={one} />
        ))}
      </ul>
      <div className="row">
        <CopyButton text={text} label="Copy as text" />
        {more > 0 && (
          <span className="muted">
            with {count(more, "more reason")}
          </span>
        )}
      </div>
    </>
  );
}

/** Capitalizes an ordinary first word. Names, such as etcd or a host's, keep their spelling. */
function asSentence(text: string): string {
  return /^(?:the|an?|no|not|out|it|its|this|all|cluster|machine|node|patch|config|[a-z]+ing) /
      .test(text)
    ? capitalize(text)
    : text;
}

interface ProblemProps {
  readonly obstacle: Obstacle;
  /** Names the step or the clusters that it stops. */
  readonly context?: string | undefined;
  /** The consequence of the problem, which comes first. Its card shows the state. */
  readonly headline?: string;
  /** The headline has the reason too. */
  readonly isInHeadline?: boolean;
  /** Buttons, in place of the commands of remedies and the patches to revert. */
  readonly buttonOf?: ButtonOf;
}

/** A list item with a reason and its next step. */
export function Problem({ obstacle, context, headline, isInHeadline, buttonOf }: ProblemProps) {
  const { reason, since, attempts, code, severity, nextStep, command, chain, machine } = obstacle;
  const { machineNames: names, count: total, incident } = obstacle;
  const isNormal = parseSeverity(severity) === "progress";
  const hasSteps = obstacle.remedies.length > 0;
  const shown = buttonOf ? REMEDIES_ON_CARD : Infinity;
  const cause = asSentence(incident?.headline ?? (context ? `${context}: ${reason}` : reason));
  return (
    <li className="stack tight">
      <strong>
        <Text lines value={withLocalTimes(headline ?? cause)} />
      </strong>
      {headline !== undefined && !isInHeadline && <Text lines value={withLocalTimes(cause)} />}
      <div className="row dotted muted">
        {headline === undefined && <SeverityBadge severity={severity} />}
        {code && <ReasonCode code={code} />}
        {total > 1 && <span>{count(total, machine ? "machine" : "resource")}</span>}
        {machine && total === 1 && (
          <span>
            <Link to={path`/machines/${machine}`}>{names[0] ?? machine}</Link>
          </span>
        )}
        {names.length > 0 && total > 1 && (
          <Text
            value={names.slice(0, MAX_NAMES).join(", ") + (total > MAX_NAMES ? ", …" : "")}
          />
        )}
        {since > 0 && (
          <span>
            started <Time ms={since * 1000} />
          </span>
        )}
        {attempts > 1 && <span>{count(attempts, "attempt")}</span>}
      </div>
      {incident && (
        <IncidentCause incident={incident} reason={reason} hasRemedies={buttonOf !== undefined} />
      )}
      {nextStep && !isNormal && !hasSteps && (
        <p>
          <Text value={nextStep.replaceAll("`", '"')} />
        </p>
      )}
      {hasSteps
        ? <Remedies remedies={obstacle.remedies.slice(0, shown)} buttonOf={buttonOf} />
        : command && !isNormal && <Code text={command} label="Suggested command" />}
      {obstacle.remedies.length > shown && (
        <Fold title="More remedies">
          <Remedies
            remedies={obstacle.remedies.slice(shown)}
            buttonOf={buttonOf}
            start={shown + 1}
          />
        </Fold>
      )}
      {!buttonOf && <Symptoms symptoms={obstacle.symptoms} />}
      {chain.length > 0 && (
        <Fold title="Details">
          <ol className="chain">
            {chain.map(({ text, ref }, at) => (
              <li key={at}>{ref ? <Link to={pathOf(ref)}>{text}</Link> : <Text value={text} />}</li>
            ))}
          </ol>
        </Fold>
      )}
      {incident?.log[0] && (
        <Fold title={`Last lines of the ${incident.component} log`}>
          <Code label="Log" text={incident.log.join("\n")} />
        </Fold>
      )}
      {machine && !incident?.log[0] && (
        <Fold title="Last lines of the machine's log">
          <LastLines machine={machine} />
        </Fold>
      )}
    </li>
  );
}

/** Collapsed content is not rendered, so it opens no subscription. */
export function Fold({ title, children }: { title: string; children: ReactNode }) {
  const [open, setOpen] = useState(false);
  return (
    <details open={open} onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{title}</summary>
      {open && children}
    </details>
  );
}

function LastLines({ machine }: { machine: string }) {
  return (
    <Load of={useMachineLog(machine, LOG_LINES)} what="the log">
      {(lines) => (
        <Code
          label="Log"
          text={lines.map((line) => readableLine(line).trimEnd()).join("\n")}
        />
      )}
    </Load>
  );
}
