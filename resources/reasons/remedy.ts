// SPDX-License-Identifier: AGPL-3.0-or-later

/** A remedy is a complete command or a manual step that ends a problem, with its loss. @module */

import { ctl } from "../../lib/base/shell.ts";

/**
 * From the least to the most:
 *
 * - `change`: a requested change is undone or left out, and can be made again.
 * - `availability`: pods or a machine may be down for a while.
 * - `protection`: a guard is lifted.
 * - `disk`: the local data of the remedy's machines is erased or given up.
 * - `data`: writes to etcd are lost too.
 */
export const LOSSES = ["none", "change", "availability", "protection", "disk", "data"] as const;

/** A step that no command of `ctl` can take. `manual` is any that only its description names. */
export type ManualStep =
  | "manual"
  | "powerOn"
  | "powerCycle"
  | "powerOff"
  | "bootFromDisk"
  | "addMachine"
  | "commitEdit"
  | "emptyDisk"
  | "freeDiskSpace"
  | "relaxPodDisruptionBudget"
  | "fixWorkload"
  | "fixHealthCheck"
  | "fixEtcd"
  | "fixHardware"
  | "fixHook"
  | "fixRegistry"
  | "raiseEtcdQuota"
  | "restoreAddress"
  | "restoreNetwork"
  | "revertCommit";

/** How a remedy is carried out. The values are published. */
export type RemedyAction = "command" | ManualStep;

/** The price of a remedy. */
export interface Loss {
  readonly loss: typeof LOSSES[number];
  /** Follows the word "Loses:". */
  readonly loses: string;
}

/** The message `Remedy` of the view service, with its unions. */
export interface Remedy extends Loss {
  readonly action: RemedyAction;
  readonly description: string;
  readonly args: string[];
  readonly command: string;
  readonly machines: string[];
}

type Machines = readonly { readonly id: string }[];

/** The price of a remedy that only repairs. */
export const NO_LOSS: Loss = { loss: "none", loses: "nothing" };

/** A command of `ctl`. It names machines by UUID, because a machine chooses its own host name. */
export function commandRemedy(
  description: string,
  args: string[],
  loss: Loss,
  machines: Machines = [],
): Remedy {
  const ids = machines.map(({ id }) => id);
  return { action: "command", description, args, command: ctl(...args), machines: ids, ...loss };
}

/** A step at the hardware, in Kubernetes or in another system. */
export function manualRemedy(
  description: string,
  action: ManualStep,
  loss: Loss,
  machines: Machines = [],
): Remedy {
  const ids = machines.map(({ id }) => id);
  return { action, description, args: [], command: "", machines: ids, ...loss };
}

/** Whether a program can tell what a remedy does. */
export function isSpecific({ action }: { readonly action: string }): boolean {
  return action !== "manual";
}

/** Drops repeated remedies, and sorts by loss. Remedies with equal losses keep their order. */
export function orderByLoss(remedies: readonly Remedy[]): Remedy[] {
  const same = Map.groupBy(remedies, ({ command, description }) => command || description);
  return [...same.values()].flatMap((group) => group.slice(0, 1))
    .sort((a, b) => LOSSES.indexOf(a.loss) - LOSSES.indexOf(b.loss));
}
