// SPDX-License-Identifier: AGPL-3.0-or-later

/** Renders the operations of a cluster as a whole, for a terminal. @module */

import { aboutDuration, listedNames, oneLine } from "../../../lib/base/words.ts";
import type {
  ClusterProgress,
  Operation,
  Operation_Change as Change,
  Operation_Check as Check,
  Operation_Machine as Machine,
} from "../../../proto/gen/batuta/progress_pb.ts";
import type { ShownHold } from "../../../resources/maintenance/active_holds.ts";
import { timeOf } from "../output/rows.ts";
import { createTable } from "../output/table.ts";

/** How many done and how many queued machines a brief table has. */
const BRIEF_ROWS = 3;

/** The time of day, for a log. */
export function clockOf(ms: number): string {
  return new Date(ms).toTimeString().slice(0, 8);
}

/**
 * Such as "Change: no-forward created by alice at 2027-01-01T12:00:00Z". The resource that starts
 * an upgrade, a reboot or a rotation means nothing to its reader.
 */
export function describeChange({ kind }: Operation, change: Change): string {
  const { name, verb, author, manager, timeMs } = change;
  const by = author || manager;
  const start = kind === "config" ? `Change: ${name} ${verb}` : "Started";
  return `${start}${by && ` by ${by}`} at ${timeOf(timeMs)}`;
}

/** Such as "Pods resolve example.com: failed: no such host". */
export function describeCheck({ name, statement, result, message }: Check): string {
  return [statement || name, result, message].filter(Boolean).join(": ");
}

/** The name of a machine, and whether it is the canary. */
export function nameOf({ name, isCanary }: Machine): string {
  return isCanary ? `${name} (canary)` : name;
}

/** The phase of a machine, with its step if the operation has several in that phase. */
export function phaseOf({ kind, steps }: Operation, { phase, step }: Machine): string {
  const label = phase === "applying" && kind !== "config" ? steps[step]?.label : undefined;
  return label === undefined ? phase.replace("-", " ") : `${phase} (${label})`;
}

/** The cause of a stop, what to do, and the commands for it. */
export function listAdvice({ obstacle, phase, actions }: Operation): string[] {
  if (obstacle === undefined) {
    return actions.filter(({ kind }) => kind === "skip").map(({ label, command }) =>
      oneLine(`${label}, if it does not return: ${command}`)
    );
  }
  const isInHeadline = phase === "blocked" || phase === "paused";
  const error = obstacle.incident?.error ?? "";
  return [
    ...isInHeadline ? [] : [`Cause: ${obstacle.reason}`],
    ...obstacle.reason.includes(error) ? [] : [`Error: ${error}`],
    ...obstacle.incident?.patches.flatMap(({ advice }) => advice || []) ?? [],
    ...obstacle.nextStep ? [`Next step: ${obstacle.nextStep}`] : [],
    ...actions.filter(({ kind }) => kind !== "pause-rollout").map(({ label, command }) =>
      `${label}: ${command}`
    ),
  ].map(oneLine);
}

/** A canary has about twenty probes, so a brief view counts those that have no message. */
function renderChecks(checks: readonly Check[], isBrief: boolean): string[] {
  const { listed = [], counted = [] } = Object.groupBy(
    checks,
    ({ message }) => isBrief && message === "" ? "counted" : "listed",
  );
  const counts = [...Map.groupBy(counted, ({ result }) => result)]
    .map(([result, { length }]) => `${length} ${result}`);
  return [
    ...listed.map(describeCheck),
    ...counts.length > 0 ? [`checks: ${counts.join(", ")}`] : [],
  ];
}

function renderMachines(operation: Operation, isBrief: boolean): string[] {
  const { machines } = operation;
  const inPhase = (wanted: string) =>
    machines.filter(({ phase, isCanary }) => phase === wanted && !isCanary);
  const hidden = new Set(
    isBrief
      ? [...inPhase("done").slice(0, -BRIEF_ROWS), ...inPhase("queued").slice(BRIEF_ROWS)]
      : [],
  );
  const shown = machines.filter((machine) => !hidden.has(machine));
  if (shown.length === 0) return [];
  const [head = "", ...rows] = createTable(["machine", "role", "state", "detail"], { bold: false })
    .render(shown.map((machine) => [
      nameOf(machine),
      machine.isControlPlane ? "control-plane" : "worker",
      phaseOf(operation, machine) + (machine.state === "blocked" ? ", waiting" : ""),
      machine.checks.some(({ message }) => message === machine.text) ? "" : machine.text,
    ])).trimEnd().split("\n");
  return [
    head,
    ...rows.flatMap((row, at) => [
      row,
      ...renderChecks(shown[at]?.checks ?? [], isBrief).map((line) => `  ${oneLine(line)}`),
    ]),
    ...hidden.size > 0 ? [`and ${hidden.size} more that are done or queued`] : [],
  ];
}

function renderOperation(operation: Operation, isBrief: boolean): string[] {
  const { headline, changes, detail, watchUntilMs, phase, rollouts } = operation;
  const facts = [
    ...changes.map((change) => describeChange(operation, change)),
    ...rollouts.length > 0 ? [`Rollout: ${listedNames(rollouts)}`] : [],
    ...detail ? [detail] : [],
    ...watchUntilMs > 0 ? [`Watched until ${timeOf(watchUntilMs)}`] : [],
  ];
  const machines = phase === "queued" ? [] : renderMachines(operation, isBrief);
  return [
    oneLine(headline),
    ...[...facts.map(oneLine), ...listAdvice(operation), ...machines].map((line) => `  ${line}`),
  ];
}

/** The lines of all operations; `isBrief` leaves out most machines that are done or queued. */
export function renderOperations(
  { operations, secondsLeft }: ClusterProgress,
  isBrief: boolean,
): string[] {
  return [
    ...operations.flatMap((operation) => renderOperation(operation, isBrief)),
    ...secondsLeft > 0 ? [`${aboutDuration(secondsLeft)} left`] : [],
  ];
}

/** A hold with its author, reason and end, and the command that lifts it. */
export function describeHold({ message, command }: ShownHold, cluster = ""): string {
  return oneLine(`Held${cluster && ` in ${cluster}`}: ${message}. To lift that: ${command}`);
}

/** The holds of a cluster that no operation reports as its blocker. */
export function renderHolds({ holds, operations }: ClusterProgress): string[] {
  return holds.filter(({ message }) =>
    !operations.some(({ obstacle }) => obstacle?.reason === message)
  ).map((hold) => describeHold(hold));
}

/** The holds of a cluster, for `-o json`. */
export function holdsData({ holds }: ClusterProgress): ShownHold[] {
  return holds.map(({ code, message, command }) => ({ code, message, command }));
}
