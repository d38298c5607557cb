// SPDX-License-Identifier: AGPL-3.0-or-later

/** The machines of an operation in their order, each with its phase and its checks. @module */

import { type ReactNode, useState } from "react";
import type {
  Operation,
  Operation_Machine as Machine,
} from "../../../proto/gen/batuta/progress_pb.ts";
import { isRollout } from "../../../resources/cluster/operation_kinds.ts";
import { path } from "../../core/hooks/shell.ts";
import { Badge } from "../../core/parts/badge.tsx";
import { Button } from "../../core/parts/button.tsx";
import { Icon, type IconName } from "../../core/parts/icon.tsx";
import { Link, Text } from "../../core/parts/text.tsx";
import { capitalize, formatNumber, withLocalTimes } from "../../core/text/format.ts";
import { compareNames } from "../../core/text/order.ts";
import { ElapsedTime } from "./elapsed_time.tsx";
import { foldMachines } from "./folding.ts";
import { describePhase, shownPhaseOf, toneOfPhase } from "./phases.ts";

const MORE_MACHINES = 100;
/** With more machines, a segment of the bar stands for all machines of a phase. */
const MAX_SEGMENTS = 40;

const CHECK_ICONS: Readonly<Record<string, IconName>> = {
  passed: "check",
  failed: "close",
  running: "refresh",
  untested: "help",
  ineffective: "help",
};

/** Renders a control at the end of a machine's row. */
export type ControlOf = ((machine: Machine) => ReactNode) | undefined;

/** Only a rollout has an order of its own. */
function inOrder(operation: Operation): Machine[] {
  const machines = operation.machines.map((machine) => ({
    ...machine,
    phase: shownPhaseOf(operation, machine),
  }));
  return isRollout(operation.kind)
    ? machines
    : machines.sort((a, b) =>
      Number(b.isControlPlane) - Number(a.isControlPlane) || compareNames(a.name, b.name)
    );
}

/** A bar with the phases of all machines, and their counts. */
export function MachineBar({ operation }: { readonly operation: Operation }) {
  const machines = inOrder(operation);
  const phases = [...Map.groupBy(machines, ({ phase }) => phase)];
  const segments = machines.length > MAX_SEGMENTS
    ? phases.map(([phase, { length }]) => ({ phase, length }))
    : machines.map(({ phase }) => ({ phase, length: 1 }));
  return (
    <div className="stack tight">
      <div className="rollout-bar" aria-hidden="true">
        {segments.map(({ phase, length }, at) => (
          <span key={at} className={toneOfPhase(phase)} style={{ flexGrow: length }} />
        ))}
      </div>
      <div className="row rollout-counts">
        {phases.map(([phase, { length }]) => (
          <Badge key={phase} tone={toneOfPhase(phase)}>
            {`${formatNumber(length)} ${describePhase(phase)}`}
          </Badge>
        ))}
      </div>
    </div>
  );
}

/** Renders a row for each machine. A long list has buttons in place of most machines. */
export function MachineList(
  { operation, controlOf }: { readonly operation: Operation; readonly controlOf: ControlOf },
) {
  const [more, setMore] = useState<Record<string, number>>({});
  return (
    <ol className="rollout-machines" aria-label="Progress of each machine">
      {foldMachines(inOrder(operation), more).map((one) =>
        "hidden" in one
          ? (
            <li key={one.phase} className="gap">
              <Button
                kind="quiet"
                icon="plus"
                label={`${formatNumber(one.hidden)} more ${describePhase(one.phase)}`}
                run={() =>
                  setMore({ ...more, [one.phase]: (more[one.phase] ?? 0) + MORE_MACHINES })}
              />
            </li>
          )
          : <MachineItem key={one.id} operation={operation} machine={one} controlOf={controlOf} />
      )}
    </ol>
  );
}

/** The phase, or the step where the phase alone says too little. */
function describeMachine({ kind, steps }: Operation, { phase, step }: Machine): string {
  const label = kind === "config" ? undefined : steps[step]?.label;
  if (label !== undefined && phase === "applying") return label;
  return label !== undefined && ["failed", "blocked", "paused"].includes(phase)
    ? `${label} ${phase}`
    : capitalize(describePhase(phase));
}

function MachineItem(
  { operation, machine, controlOf }: {
    readonly operation: Operation;
    readonly machine: Machine;
    readonly controlOf: ControlOf;
  },
) {
  const { id, name, isControlPlane, isCanary, phase, text, sinceMs, checks } = machine;
  const tone = toneOfPhase(phase);
  const isBusy = tone === "changing" || tone === "attention";
  // The card's blocker, or a check, has the same text.
  const isRepeated = isDecisive(machine) && checks.some(({ message }) => message === text) ||
    phase === "queued" && operation.obstacle !== undefined;
  return (
    <li data-phase={phase}>
      <span className="rollout-name">
        <Link to={path`/machines/${id}`}>{name}</Link>{" "}
        <small className="muted">{isControlPlane ? "control plane" : "worker"}</small>{" "}
        {isCanary && <span className="canary">canary</span>}
      </span>{" "}
      <Badge tone={tone}>{describeMachine(operation, machine)}</Badge>{" "}
      <span className="rollout-text muted">
        {!isRepeated && text && <Text value={withLocalTimes(text)} />}
      </span>{" "}
      <span className="rollout-end muted">
        {isBusy && sinceMs > 0 && <ElapsedTime sinceMs={sinceMs} />} {controlOf?.(machine)}
      </span>
      {checks.length > 0 && <Checks machine={machine} />}
    </li>
  );
}

/** Whether a machine's checks decide the rollout: on the canary, and after a failure. */
function isDecisive({ isCanary, phase, checks }: Machine): boolean {
  return isCanary && phase === "verifying" || checks.some(({ result }) => result === "failed");
}

function Checks({ machine }: { readonly machine: Machine }) {
  const { name, checks } = machine;
  const counts = Map.groupBy(checks, ({ result }) => result);
  const [isOpened, setOpened] = useState<boolean>();
  const isOpen = isOpened ?? isDecisive(machine);
  return (
    <details className="rollout-checks" open={isOpen}>
      <summary
        onClick={(event) => {
          event.preventDefault();
          setOpened(!isOpen);
        }}
      >
        Checks: {[...counts].map(([result, { length }]) => `${length} ${result}`).join(", ")}
      </summary>
      <ul aria-label={`Checks of ${name}`}>
        {checks.map(({ statement, result, message }, at) => (
          <li key={at} className={`${toneOfPhase(result)} ${message ? "long" : ""}`}>
            <Icon name={CHECK_ICONS[result] ?? "clock"} />
            <span>
              <Text value={statement} />{" "}
              <strong className={message ? undefined : "unseen"}>{result}</strong>{" "}
              {message && (
                <span className="muted">
                  <Text value={withLocalTimes(message)} />
                </span>
              )}
            </span>
          </li>
        ))}
      </ul>
    </details>
  );
}
