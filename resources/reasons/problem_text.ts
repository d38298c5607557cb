// SPDX-License-Identifier: AGPL-3.0-or-later

/** A problem's symptoms and remedies as text, for the server and its clients. @module */

import { oneLine } from "../../lib/base/words.ts";
import type { Obstacle, Remedy } from "../../proto/gen/batuta/view_pb.ts";

const MAX_NAMES = 3;
const LABEL_WIDTH = 11;

/** Leaves out the symptoms, which their causes list. */
export function onlyCauses(problems: readonly Obstacle[]): Obstacle[] {
  return problems.filter(({ causedBy }) => causedBy === "");
}

/** Such as "cp-2, cp-3: the machine is powered off". */
export function describeSymptom({ reason, machineNames, count }: Obstacle): string {
  const names = machineNames.slice(0, MAX_NAMES).sort();
  if (names.length === 0) return reason;
  const more = count > names.length ? ` and ${count - names.length} more` : "";
  return `${names.join(", ")}${more}: ${reason}`;
}

/** The indented lines of one field. Empty values are left out. */
export function fieldLines(label: string, ...values: readonly string[]): string[] {
  return values.filter(Boolean).map((value, at) =>
    `  ${(at === 0 ? `${label}:` : "").padEnd(LABEL_WIDTH)}${oneLine(value)}`
  );
}

/** The numbered remedies, each with its command and its loss. */
export function remedyLines({ remedies }: Pick<Obstacle, "remedies">): string[] {
  return remedies.flatMap(({ description, command, loses }, at) =>
    fieldLines(`Remedy ${at + 1}`, description, ...command.split("\n"), `Loses: ${loses}.`)
  );
}

/** A remedy for the JSON output of a command. */
export function dataOfRemedy(
  { action, description, args, command, machines, loss, loses }: Remedy,
) {
  return { action, description, args, command, machines, loss, loses };
}
