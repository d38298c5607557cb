// SPDX-License-Identifier: AGPL-3.0-or-later

/** The model of a stepper: an operation, its steps, and the position of each machine. @module */

/** The states of a machine in an operation, most urgent first. */
export const MACHINE_STATES = [
  "failed",
  "blocked",
  "active",
  "waiting",
  "skipped",
  "done",
] as const;

/** The position of a machine in an operation. */
export interface Position {
  readonly state: typeof MACHINE_STATES[number];
  /** The index of the current step. A machine that is done has passed every step. */
  readonly step: number;
  /** The current activity, or the reason for a failure. */
  readonly text?: string | undefined;
  readonly sinceMs?: number | undefined;
}

/** A machine that takes part in an operation. */
export interface MachineProgress extends Position {
  readonly id: string;
  readonly name: string;
  readonly isControlPlane: boolean;
}

/** One step of an operation. */
export interface Step {
  readonly label: string;
  readonly isForControlPlanes?: boolean;
  /** No machine takes this step. It follows when all machines are done. */
  readonly isForCluster?: boolean;
}

/** A long-running change of a cluster. */
export interface Operation {
  readonly kind: "join" | "leave" | "talos" | "kubernetes" | "restore" | "rotation";
  readonly title: string;
  /** The number of finished machines, in words. */
  readonly summary: string;
  readonly steps: readonly Step[];
  readonly machines: readonly MachineProgress[];
  /** Requested machines that are not allocated yet. */
  readonly missing?: number;
  /** By the server's clock; 0 if it is unknown. */
  readonly startedMs: number;
  /** The activity that belongs to no single machine. */
  readonly detail?: string | undefined;
  /** The operation starts after the previous operation of the list. */
  readonly isQueued?: boolean;
}

/** The position of a machine that has passed every step. */
export const DONE: Position = { state: "done", step: Infinity };

/** Steps that every machine takes. */
export function stepsOf(...labels: string[]): Step[] {
  return labels.map((label) => ({ label }));
}

/** Formats "2 of 6 machines ready". */
export function summarize(machines: readonly MachineProgress[], word: string, missing = 0): string {
  const total = machines.length + missing;
  const done = machines.filter(({ state }) => state === "done").length;
  return `${done} of ${total} ${total === 1 ? "machine" : "machines"} ${word}`;
}

/** Whether a machine takes a step. */
export function takesStep({ isControlPlane }: MachineProgress, step: Step): boolean {
  return !step.isForCluster && (isControlPlane || !step.isForControlPlanes);
}

/** The index of the step at which the operation works, or waits. */
export function currentStepOf({ machines, steps, missing = 0 }: Operation): number {
  const firstOf = (state: Position["state"]): number =>
    machines.reduce((low, one) => one.state === state ? Math.min(low, one.step) : low, Infinity);
  const first = (["failed", "active", "blocked", "waiting"] as const).map(firstOf).find(isFinite);
  return first ?? (missing > 0 ? 0 : steps.length - 1);
}

/** A step, and how many machines have passed it. */
export interface StepProgress extends Step {
  readonly state: "pending" | "active" | "done";
  readonly passed: number;
  readonly total: number;
}

/** Counts the machines of each step. */
export function countSteps(operation: Operation): StepProgress[] {
  const { steps, machines, missing = 0, isQueued } = operation;
  const current = currentStepOf(operation);
  return steps.map((step, at) => {
    const own = machines.filter((machine) => takesStep(machine, step));
    const passed = own.filter((machine) => machine.step > at).length;
    const total = own.length + (step.isForControlPlanes ? 0 : missing);
    const isActive = at === current || own.some((one) => one.step === at && one.state === "active");
    const skipped = own.filter(({ state }) => state === "skipped").length;
    const isPassed = total === 0 ? at < current : passed > 0 && passed + skipped === total;
    const state = isQueued ? "pending" : isActive ? "active" : isPassed ? "done" : "pending";
    return { ...step, state, passed, total };
  });
}
