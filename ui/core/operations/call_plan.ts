// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Plans machine operations such as reboot, wipe and replace. The preview shows the result of the
 * server's dry run.
 *
 * @module
 */

import { formatError } from "../../../lib/base/errors.ts";
import { MachineOperationService } from "../../../proto/gen/batuta/operations_pb.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import type { Api } from "../connection/api.ts";
import { machineRef, type MachineRow } from "../fleet/row.ts";
import { forEachConcurrently } from "../preview/apply.ts";
import { withOwners } from "../preview/owners.ts";
import type { Plan } from "../preview/proposal.ts";
import { call } from "../preview/steps.ts";
import { ctl } from "../text/safe.ts";
import { count, formatList } from "../text/format.ts";
import {
  commandOfButton,
  type MachineButton,
} from "../../../resources/machine/operation_buttons.ts";

/** The button label of an operation. */
export type Verb = MachineButton | "Cancel reboot";

interface Operation {
  readonly method: keyof typeof MachineOperationService.method;
  /** With these, the equivalent command returns at once, as the page does. */
  readonly flags?: readonly string[];
  readonly weight?: Plan["weight"];
}

const NO_WAIT = ["--no-wait"];
const WIPE = { method: "wipe", flags: ["--yes", ...NO_WAIT], weight: "dataLoss" } as const;

const OPERATIONS = {
  "Reboot": { method: "reboot", flags: NO_WAIT, weight: "reboot" },
  "Cancel reboot": { method: "cancelReboot" },
  "Cordon": { method: "cordon" },
  "Uncordon": { method: "uncordon" },
  "Drain": { method: "drain", flags: NO_WAIT, weight: "restart" },
  "Take out of service": { method: "takeOutOfService", flags: NO_WAIT, weight: "restart" },
  "Return to service": { method: "returnToService", flags: NO_WAIT },
  "Shut down": { method: "shutdown" },
  "Power on": { method: "powerOn", flags: NO_WAIT },
  "Replace": { method: "replace", flags: NO_WAIT, weight: "dataLoss" },
  "Cancel replacement": { method: "cancelReplacement" },
  "Remove from cluster": WIPE,
  "Cancel removal": { method: "cancelReplacement" },
  "Wipe disks": WIPE,
  "Release": { method: "release", weight: "dataLoss" },
} as const satisfies Record<Verb, Operation>;

/** Options that some operations accept. */
export interface Choices {
  readonly now?: boolean;
  readonly force?: boolean;
  /** The server reboots the machines one after another, within the disruption budget. */
  readonly rolling?: boolean;
  readonly powerCycle?: boolean;
  readonly successor?: string;
  readonly disks?: string[];
  readonly reason?: string;
  readonly powerOff?: boolean;
}

/** Each machine needs three API calls. */
const MAX_MACHINES = 1_000;
/** As many as an action of a plan lists. */
const MAX_NAMES = 100;
const TAKE_DOWN: readonly Verb[] = ["Reboot", "Shut down", "Remove from cluster", "Release"];
/** Wiping disks can be slow. */
const TIMEOUT_MS = 150_000;

/** What an operation needs to know about its machine. */
type Target = Pick<MachineRow, "id" | "name" | "cluster" | "role">;

function stepText(verb: Verb, { name, cluster }: Target): string {
  if (verb === "Cancel removal" || verb === "Cancel replacement") {
    return `Keep ${name} in ${cluster}`;
  }
  if (verb === "Remove from cluster") return `Remove ${name} from ${cluster} and wipe it`;
  if (verb === "Take out of service") return `Take ${name} out of service`;
  if (verb === "Return to service") return `Return ${name} to service`;
  if (verb === "Cancel reboot") return `Cancel the reboot of ${name}`;
  return verb === "Wipe disks" ? `Wipe disks of ${name}` : `${verb} ${name}`;
}

function flagsOf({ now, force, successor, disks = [], reason, powerOff }: Choices): string[] {
  return [
    ...reason ? ["--reason", reason] : [],
    ...powerOff ? ["--power-off"] : [],
    ...force ? ["--force"] : now ? ["--now"] : [],
    ...successor ? ["--with", successor] : [],
    ...disks.flatMap((disk) => ["--disk", disk]),
  ];
}

/**
 * Plans an operation. Machines that the server refuses are skipped; if all are refused, the plan
 * fails.
 */
export async function planCalls(
  api: Api,
  verb: Verb,
  rows: readonly Target[],
  choices: Choices,
): Promise<Plan> {
  if (rows.length > MAX_MACHINES) {
    return {
      steps: [],
      problems: [`At most ${count(MAX_MACHINES, "machine")} at a time: select fewer`],
    };
  }
  const { method, flags = [], weight }: Operation = OPERATIONS[verb];
  const reviewed = new Map<string, { fingerprint: string }>();
  // The dry runs of several replacements all name the same free machine.
  const sharesSuccessor = verb === "Replace" && rows.length > 1;
  const ask = ({ id }: Target, dryRun: boolean) =>
    api.client(MachineOperationService)[method]({
      ...choices,
      ...reviewed.get(id),
      machine: id,
      dryRun,
      namesButtons: true,
    }, {
      timeoutMs: TIMEOUT_MS,
    });
  const answers = new Map<Target, string[] | string>();
  await forEachConcurrently(rows, async (row) => {
    const reply = await ask(row, true).catch(formatError);
    answers.set(row, typeof reply === "string" ? reply : reply.effects);
    if (typeof reply === "string" || sharesSuccessor) return;
    reviewed.set(row.id, { fingerprint: reply.fingerprint });
  });
  const skipped: string[] = [];
  const weakened = new Set<string>();
  const taken = rows.filter((row) => {
    const answer = answers.get(row);
    const isMemberOfEtcd = row.role === "control plane" &&
      (choices.powerOff || TAKE_DOWN.includes(verb) && !choices.rolling);
    if (typeof answer === "string") {
      skipped.push(`${row.name}: ${answer}`);
    } else if (verb === "Cancel reboot" && answer?.length === 0) {
      skipped.push(`${row.name}: it has no requested reboot`);
    } else if (isMemberOfEtcd && weakened.has(row.cluster)) {
      // Each dry run assumed that the other control planes stay up.
      skipped.push(
        `${row.name}: only one control plane of "${row.cluster}" at a time, so that etcd keeps its quorum`,
      );
    } else {
      if (isMemberOfEtcd) weakened.add(row.cluster);
      return true;
    }
    return false;
  });
  if (taken.length === 0) return { steps: [], problems: skipped };
  const effects = taken.flatMap((row) =>
    [answers.get(row) ?? []].flat().map((text) => ({ text, row }))
  );
  const plan = {
    steps: taken.map((row) => call(stepText(verb, row), async () => void await ask(row, false))),
    notes: [
      ...taken.length > 1 && !choices.rolling && (verb === "Reboot" || verb === "Shut down")
        ? ["All selected machines go down at the same time, not one after another."]
        : [],
      ...[...Map.groupBy(effects, ({ text }) => text)].map(([text, all]) =>
        `${all.length > 1 ? "Each of " : ""}${
          formatList(all.map(({ row }) => row.name), MAX_NAMES)
        }: ${text}.`
      ),
    ],
    command: taken.map(({ id }) =>
      verb === "Cancel reboot"
        ? ctl("delete", "disruptionrequests", id)
        : commandOfButton(verb, id, ...flags, ...flagsOf(choices))
    ).join("\n"),
    name: taken.length === 1 ? taken[0]?.name : weight ? method : "wipe",
    follow: taken.map(machineRef),
    independent: true,
    skipped,
    weight,
  };
  const leaving = verb === "Replace" || verb === "Remove from cluster" ? taken : [];
  return await withOwners(api, plan, MachineSetNode, ...leaving.map(({ id }) => id));
}

/** Finds, by further dry runs, a flag with which the server accepts more machines than in `plan`. */
export async function findOverride(
  api: Api,
  verb: Verb,
  rows: readonly MachineRow[],
  plan: Plan,
  choices: Choices = {},
): Promise<"now" | "force" | undefined> {
  const isDrain = verb === "Drain" || verb === "Take out of service";
  if (plan.steps.length === rows.length || !isDrain && verb !== "Reboot" && verb !== "Shut down") {
    return;
  }
  // `--force` risks etcd quorum, so it is offered only for a single machine.
  const mayForce = rows.length === 1 && !isDrain;
  for (const flag of mayForce ? ["now", "force"] as const : ["now"] as const) {
    const { steps } = await planCalls(api, verb, rows, { ...choices, [flag]: true });
    if (steps.length > plan.steps.length) return flag;
  }
}
