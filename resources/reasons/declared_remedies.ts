// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the remedies that a reason code declares, and fills in their commands. @module */

import { shellWord } from "../../lib/base/shell.ts";
import type { DeclaredRemedy } from "./advice.ts";
import { findReason } from "./catalogue.ts";
import type { Remedy } from "./remedy.ts";

/** The values for the words in angle brackets. */
export interface Values {
  readonly cluster?: string | undefined;
  /** A UUID, because a machine chooses its own host name. */
  readonly machine?: string | undefined;
  /** The host name, for programs that know no UUIDs. */
  readonly name?: string | undefined;
  readonly rollout?: string | undefined;
  readonly upgrade?: string | undefined;
  readonly configpatch?: string | undefined;
}

const PLACEHOLDER = /<(\w+)>/g;

/** The remedies of a code in the order of its declaration, with a server or else without one. */
export function declaredRemedies(code: string, isStandalone = false): DeclaredRemedy[] {
  return (findReason(code)?.remedies ?? [])
    .filter((each) => (each.isStandalone ?? false) === isStandalone);
}

/** A remedy whose command lacks a value becomes a manual step without a command. */
export function fillIn(
  { description, action = "manual", command = "", loss }: DeclaredRemedy,
  values: Values,
  machines: string[] = [],
): Remedy {
  const known = new Map(Object.entries(values));
  const isComplete = command.matchAll(PLACEHOLDER).every(([, name = ""]) => known.get(name));
  const words = (isComplete && command !== "" ? command.split(" ") : [])
    .map((word) => word.replace(PLACEHOLDER, (_, name) => known.get(name)));
  const isRun = action === "command";
  return {
    action: isRun && !isComplete ? "manual" : action,
    description,
    args: isRun ? words.slice(2) : [],
    command: words.map(shellWord).join(" "),
    machines: isRun && !command.includes("<machine>") ? [] : machines,
    ...loss,
  };
}

/** The remedies of a code, for a reader without the state of its cluster. */
export function describeRemedies(code: string): string[] {
  return declaredRemedies(code).map(({ description }) => description);
}

/** The same as one text, or else how Batuta continues. Empty for an unknown code. */
export function adviceOf(code: string): string {
  const { severity, outlook } = findReason(code) ?? {};
  return describeRemedies(code).join(" Or: ") || outlook ||
    (severity === "progress" ? "Batuta continues automatically." : "");
}
