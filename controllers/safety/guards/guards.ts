// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The table of what each operation waits for. The budget, the drain and the final check all follow
 * it, and it generates `docs/reference/guards.md`.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { BlockedError } from "../../../lib/cosi/plan.ts";
import { DisruptionPurpose as Purpose } from "../../../proto/gen/batuta/disruption_pb.ts";
import type { Cleared } from "../../../talos/target.ts";

/** The guards, in the order in which their refusals are reported. */
export const GUARDS = [
  "free",
  "lock",
  "pause",
  "restore",
  "identity",
  "window",
  "turn",
  "budget",
  "checks",
  "jobs",
  "drain",
  "quorum",
  "data",
  "rejoin",
  "space",
] as const;

/** Something that can hold an operation. The manual defines each. */
export type Guard = (typeof GUARDS)[number];

/** The guards that admit the cordon. The final check omits them: our own drain may fail them. */
const ADMISSION = ["window", "checks", "jobs"] as const;

interface Row {
  readonly title: string;
  readonly always: readonly Guard[];
  /** These hold a machine that is healthy or unknown. */
  readonly unlessBroken: readonly Guard[];
}

/** The guards of each operation. */
export const OPERATIONS = {
  reboot: {
    title: "Upgrade, patch that reboots, requested reboot",
    always: ["lock", "pause", "turn", "quorum"],
    unlessBroken: ["restore", ...ADMISSION, "budget", "drain"],
  },
  rebootOnlyControlPlane: {
    title: "The same on a single control plane",
    always: ["lock", "pause", "turn"],
    unlessBroken: ["restore", ...ADMISSION, "budget", "drain"],
  },
  restartEtcd: {
    title: "Patch that restarts a working etcd member without a reboot (Talos 1.15)",
    always: ["lock", "pause", "turn", "quorum"],
    unlessBroken: [],
  },
  repair: {
    title: "Reboot by auto-repair",
    always: ["lock", "pause", "restore", "turn", "window", "quorum"],
    unlessBroken: ["checks", "jobs", "budget", "drain"],
  },
  drain: {
    title: "Requested drain",
    always: ["lock", "pause", "restore", "turn", "drain"],
    unlessBroken: [...ADMISSION, "budget"],
  },
  shutdown: {
    title: "`machine out-of-service --power-off`",
    always: ["lock", "pause", "restore", "turn", "drain", "quorum"],
    unlessBroken: [...ADMISSION, "budget"],
  },
  leaveEtcd: {
    title: "Removal: leaving etcd",
    always: ["lock", "pause", "restore", "identity", "quorum", "rejoin"],
    unlessBroken: ["turn", ...ADMISSION, "budget", "drain", "data"],
  },
  wipe: {
    title: "Removal: wipe",
    always: [
      "lock",
      "pause",
      "restore",
      "identity",
      "turn",
      "window",
      "jobs",
      "budget",
      "drain",
      "quorum",
      "data",
      "rejoin",
    ],
    unlessBroken: ["checks"],
  },
  powerAtOnce: {
    title: "`machine shutdown`; `machine reboot` that needs no drain",
    always: ["pause", "window", "quorum"],
    unlessBroken: [],
  },
  powerNow: { title: "The same with `--now`", always: ["quorum"], unlessBroken: [] },
  powerForced: { title: "Any reboot or shutdown with `--force`", always: [], unlessBroken: [] },
  wipeDisk: { title: "`machine wipe --disk`", always: ["free"], unlessBroken: [] },
  release: { title: "`machine release`", always: ["identity", "quorum"], unlessBroken: [] },
  removeOrphan: {
    title: "Removing an etcd member that has no machine",
    always: ["lock", "pause", "restore", "quorum"],
    unlessBroken: [],
  },
  defragment: {
    title: "Defragmenting an etcd member",
    always: ["lock", "pause", "restore", "window", "turn", "quorum", "space"],
    unlessBroken: [],
  },
  recoverSpace: {
    title: "The same during the alarm `NOSPACE`; disarming it",
    always: ["lock", "pause", "restore", "quorum", "space"],
    unlessBroken: [],
  },
  install: { title: "Installation in maintenance mode", always: ["lock"], unlessBroken: [] },
  restoreEtcd: { title: "etcd restore", always: ["identity"], unlessBroken: [] },
  deleteCluster: {
    title: "Deleting a cluster or its control plane set",
    always: ["identity", "rejoin"],
    unlessBroken: [],
  },
} as const satisfies Record<string, Row>;

/** A row of the table. */
export type Operation = keyof typeof OPERATIONS;

/** Why each guard refuses; `undefined` if it passes. */
export type Refusals<G extends Guard = Guard> = Readonly<Record<G, Reason | undefined>>;

/** The guards of an operation. */
export type GuardOf<O extends Operation> =
  (typeof OPERATIONS)[O]["always" | "unlessBroken"][number];

/** The guards that must be evaluated immediately before a call of this operation. */
type FinalGuard<O extends Operation> = Exclude<GuardOf<O>, (typeof ADMISSION)[number]>;

/** An operation on a machine. */
export interface Guarded<O extends Operation = Operation> {
  readonly operation: O;
  readonly isBroken?: boolean;
}

/** The row and the condition of a MachineDisruption. */
export function asGuarded({ purpose, isBroken }: { purpose: Purpose; isBroken: boolean }): Guarded {
  const rows: Partial<Record<Purpose, Operation>> = {
    [Purpose.REMOVAL]: "wipe",
    [Purpose.REPAIR]: "repair",
    [Purpose.DRAIN]: "drain",
  };
  return { operation: rows[purpose] ?? "reboot", isBroken };
}

/** Whether the operation must pass this guard. */
export function applies(guard: Guard, { operation, isBroken }: Guarded): boolean {
  const { always, unlessBroken }: Row = OPERATIONS[operation];
  return always.includes(guard) || !isBroken && unlessBroken.includes(guard);
}

/** The first refusal that the table does not waive. */
export function findRefusal<R = Reason>(
  guarded: Guarded,
  refusals: Partial<Record<Guard, R | undefined>>,
): R | undefined {
  const guard = GUARDS.find((each) => refusals[each] !== undefined && applies(each, guarded));
  return guard && refusals[guard];
}

/**
 * Returns the target for one destructive call. Never keep it.
 *
 * @throws BlockedError if a guard refuses.
 */
export function clear<O extends Operation, T>(
  target: T,
  guarded: Guarded<O>,
  refusals: Refusals<FinalGuard<O>> & Partial<Refusals>,
): Cleared<T> {
  const refusal = findRefusal(guarded, refusals);
  if (refusal !== undefined) throw new BlockedError(refusal);
  return target as Cleared<T>;
}

/** Like {@linkcode clear}, for a user's call that is refused instead of waiting. */
export function clearRow<O extends Operation, T>(
  target: T,
  operation: O,
  refusals: Readonly<Record<GuardOf<O>, string | undefined>>,
  errorOf: (refusal: string) => Error,
): Cleared<T> {
  const refusal = findRefusal<string>({ operation }, refusals);
  if (refusal !== undefined) throw errorOf(refusal);
  return target as Cleared<T>;
}
