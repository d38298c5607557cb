// SPDX-License-Identifier: AGPL-3.0-or-later

/** What a person can do about what is in the way, or after what it goes on by itself. @module */

import { parseMachineId } from "../../base/ids.ts";
import type { ControllerWaitSpec } from "../../proto/gen/batuta/engine_pb.ts";
import { causesOf, type Explanation, isFaultyWait } from "./explanation.ts";

/** What comes next. */
export interface NextStep {
  readonly needsPerson: boolean;
  readonly text: string;
  /** Empty where none helps. */
  readonly command: string;
}

/** Calls fail a few times whenever a machine reboots. */
const PATIENT_ATTEMPTS = 8;

/** Reasons that no controller can take away, with the verb of `ctl machine` that helps. */
const REMEDIES: readonly (readonly [reason: RegExp, text: string, verb?: string])[] = [
  [
    /Cannot (?:generate configuration|(?:apply|read) (?:the )?patch)/,
    "Mend or remove the patch that brings this in.",
  ],
  [
    /^the machine has no disk|^disk (?:selector )?"|name of several disks/,
    "Choose another install disk, or give the machine one that fits.",
  ],
  [/cluster has no control plane$/, "Add a machine to the control plane."],
  [/in maintenance although/, "Take the machine out of its cluster and add it again."],
  [/^all ports from/, "Widen loadBalancer.portRange in the server's configuration."],
  [
    /which is no controller of this server/,
    "Start the program that holds it, or remove its finalizer.",
  ],
  [/no controller makes it/, "Check its name, or create it."],
];

/** The same for what somebody chose, or what may pass: nothing is broken. */
const HOLDS: typeof REMEDIES = [
  [/machine is locked/, "Unlock the machine when it may change.", "unlock"],
  [/cluster is locked/, "Unlock the cluster when it may change."],
  [/\bpaused\b/, "Resume the cluster when it may be disrupted."],
  [
    /machine is not connected/,
    "Check the machine's power and network; it goes on once the machine is back.",
    "logs",
  ],
];

const BY_ITSELF: typeof REMEDIES = [
  [/\bwindow\b/, "It goes on when the next maintenance window opens."],
  [/\bturn\b|\bslot\b/, "It goes on when the machines before it are back."],
  [
    /machine (?:boots|reboots|\w+ itself)|Cannot dial/,
    "It goes on when the machine is up.",
    "logs",
  ],
  [/on trial/, "It goes on when the machine answers, or has gone back by itself."],
  [/pods are leaving/, "It goes on when the pods have left."],
];

/** Whether a wait tells of something broken that will not mend itself. */
export function isStuck(wait: ControllerWaitSpec): boolean {
  if (wait.state === "declined") return false;
  if (wait.state === "failing") return wait.attempts >= PATIENT_ATTEMPTS;
  return isFaultyWait(wait) || REMEDIES.some(([reason]) => reason.test(wait.reason));
}

/** The step after the end of a branch. */
export function nextStepOf({ text, wait, ref, isFault }: Explanation): NextStep {
  const reason = wait?.reason ?? text;
  const machine = parseMachineId(wait?.itemId ?? ref?.id ?? "");
  const onMachine = (verb?: string): string =>
    verb && machine ? `batuta ctl machine ${verb} ${machine}` : "";
  const find = (rows: typeof REMEDIES, needsPerson: boolean): NextStep | undefined => {
    const row = rows.find(([pattern]) => pattern.test(reason));
    return row && { needsPerson, text: row[1], command: onMachine(row[2]) };
  };
  const isFailing = wait?.state === "failing";
  const needsPerson = isFailing ? isStuck(wait) : isFault === true;
  // A command in a reason is not offered for copying: machines write parts of reasons, and most of
  // these commands give something up.
  const general = isFailing
    ? "It is tried again by itself; if it keeps failing, mend what the error names."
    : reason.includes("batuta ctl ")
    ? `${needsPerson ? "Mend the cause" : "Wait"}, or decide by the command that the reason names.`
    : needsPerson
    ? "Mend what the reason names; the server goes on after that."
    : "It goes on by itself as soon as that changes.";
  return find(REMEDIES, true) ?? find(HOLDS, true) ??
    (needsPerson ? undefined : find(BY_ITSELF, false)) ??
    { needsPerson, text: general, command: needsPerson ? onMachine("logs") : "" };
}

/** The steps that need a person, to stand below the text of an explanation. */
export function renderNextSteps(explanation: Explanation): string {
  const steps = causesOf(explanation).map(({ end }) => nextStepOf(end)).filter(({ needsPerson }) =>
    needsPerson
  );
  const lines = [...Map.groupBy(steps, ({ text }) => text)].map(([text, [first]]) =>
    `  ${text}${first?.command ? ` (${first.command})` : ""}\n`
  );
  return lines.length === 0 ? "" : `Next:\n${lines.join("")}`;
}
