// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows one operation: its steps, its faults, and the progress of each machine. @module */

import { type ReactNode, useState } from "react";
import type {
  Operation,
  Operation_Machine as MachineProgress,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { useNamesIn } from "../../core/hooks/host_names.ts";
import { path } from "../../core/hooks/shell.ts";
import { useNow } from "../../core/hooks/now.ts";
import { type Action, Button } from "../../core/parts/button.tsx";
import { Card } from "../../core/parts/card.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize, formatNumber } from "../../core/text/format.ts";
import { compareNames } from "../../core/text/order.ts";
import { Problem } from "../../core/why/why.tsx";
import { formatElapsed } from "./elapsed.ts";
import { StepMark, type StepState } from "./step_mark.tsx";
import "./progress.css";

/** Most urgent first. */
const MACHINE_STATES = ["failed", "blocked", "active", "waiting", "skipped", "done"];
const FIRST_MACHINES = 8;
const MORE_MACHINES = 100;
const MAX_FAULTS = 5;

interface StepperProps {
  readonly operation: Operation;
  readonly actions?: readonly Action[] | undefined;
  /** Renders a control at the end of a machine's row. */
  readonly controlOf?: ((machine: MachineProgress) => ReactNode) | undefined;
}

/** Renders an operation as a card. */
export function Stepper({ operation, actions = [], controlOf }: StepperProps) {
  const { title, summary, startedMs, detail, isQueued, steps } = operation;
  const faults = steps.flatMap(({ label, faults }) =>
    faults.map((obstacle) => ({ label, obstacle }))
  );
  const named = useNamesIn([detail]);
  const heading = (
    <>
      {summary}
      {startedMs > 0 && !isQueued && <Elapsed sinceMs={startedMs} prefix=" · " />}
    </>
  );
  return (
    <Card title={title} summary={heading} actions={actions}>
      <Steps operation={operation} />
      {faults.slice(0, MAX_FAULTS).map(({ label, obstacle }) => (
        <ul
          key={obstacle.code + obstacle.reason}
          className={`notice fault ${obstacle.severity === "blocked" ? "offline" : "attention"}`}
          aria-label={`Problem at the step ${label}`}
        >
          <Problem obstacle={obstacle} context={label} />
        </ul>
      ))}
      {faults.length > MAX_FAULTS && <p className="muted">Choose “Why?” to see all problems.</p>}
      {detail && !isQueued && faults.length === 0 && (
        <p className="muted">
          <Text value={named(detail)} />
        </p>
      )}
      {!isQueued && <Machines operation={operation} controlOf={controlOf} />}
    </Card>
  );
}

function Elapsed({ sinceMs, prefix }: { sinceMs: number; prefix?: string }) {
  return (
    <>
      {prefix}
      <time className="elapsed" dateTime={new Date(sinceMs).toISOString()}>
        {formatElapsed(sinceMs, useNow(1_000))}
      </time>
    </>
  );
}

function Steps({ operation }: { operation: Operation }) {
  const steps = operation.steps.filter(({ isForControlPlanes, total }) =>
    total > 0 || !isForControlPlanes || ["kubernetes", "manifests"].includes(operation.kind)
  );
  return (
    <ol className="steps" aria-label="Steps">
      {steps.map(({ label, passed, total, state: normal, faults }, index) => {
        const hasFailed = faults.some(({ severity }) => severity === "actionRequired");
        const state = hasFailed ? "failed" : faults.length > 0 ? "blocked" : normal as StepState;
        const percent = normal === "done" ? 100 : 100 * passed / (total || 1);
        return (
          <li
            key={label}
            data-state={state}
            style={{ "--passed": `${percent}%` } as Record<string, string>}
            aria-current={normal === "active" ? "step" : undefined}
          >
            <StepMark state={state} number={index + 1} />
            <strong>{label}</strong>{" "}
            <span className="unseen">{state === "active" ? "in progress" : state}</span>{" "}
            {operation.kind !== "leave" && total > 0 && (
              <small className="muted">{formatNumber(passed)} of {formatNumber(total)}</small>
            )}
          </li>
        );
      })}
    </ol>
  );
}

function byUrgency(a: MachineProgress, b: MachineProgress): number {
  return MACHINE_STATES.indexOf(a.state) - MACHINE_STATES.indexOf(b.state) || byRole(a, b);
}

function byRole(a: MachineProgress, b: MachineProgress): number {
  return Number(b.isControlPlane) - Number(a.isControlPlane) || compareNames(a.name, b.name);
}

/** A short list keeps its order. A long list starts with the machines that have failed or are busy. */
function Machines({ operation, controlOf }: Omit<StepperProps, "actions">) {
  const { machines, steps } = operation;
  const [limit, setMost] = useState(FIRST_MACHINES);
  // The button for a few more machines would take as much room as they do.
  const most = machines.length <= limit + 3 ? machines.length : limit;
  const shown = machines.toSorted(machines.length > FIRST_MACHINES ? byUrgency : byRole)
    .slice(0, most);
  const named = useNamesIn(shown.map(({ text }) => text));
  if (machines.length === 0) return null;
  return (
    <>
      <ul className="machine-steps" aria-label="Progress of each machine">
        {shown.map((machine) => {
          const { id, name, isControlPlane, state, step, text, sinceMs } = machine;
          const isAtStep = state === "active" || state === "failed" || state === "blocked";
          return (
            <li key={id} data-state={state}>
              <span className="machine-name">
                <Link to={path`/machines/${id}`}>{name}</Link>{" "}
                <small className="muted">{isControlPlane ? "control plane" : "worker"}</small>
              </span>{" "}
              <span className="segments" aria-hidden="true">
                {steps.map((each, at) =>
                  !each.isForCluster && (isControlPlane || !each.isForControlPlanes) && (
                    <span
                      key={at}
                      data-state={at < step ? "done" : at === step && isAtStep ? state : "pending"}
                    />
                  )
                )}
              </span>
              <span className="machine-activity">
                <strong>
                  {isAtStep ? steps[step]?.label : state === "done" ? "Ready" : capitalize(state)}
                  {isAtStep && state !== "active" && ` ${state}`}
                </strong>{" "}
                {text && (
                  <span className="muted">
                    <Text value={named(text)} />
                  </span>
                )}
              </span>{" "}
              <span className="machine-end muted">
                {isAtStep && sinceMs ? <Elapsed sinceMs={sinceMs} /> : null} {controlOf?.(machine)}
              </span>
            </li>
          );
        })}
      </ul>
      {machines.length > most && (
        <div className="row">
          <Button
            kind="quiet"
            label={`Show ${Math.min(MORE_MACHINES, machines.length - most)} more`}
            run={() => setMost(most + MORE_MACHINES)}
          />
          <span className="muted">Showing {most} of {formatNumber(machines.length)}</span>
        </div>
      )}
    </>
  );
}
