// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the server's list of open problems, for lists and statuses. @module */

import { codeOf } from "../../lib/base/errors.ts";
import { listedNames, oneLine } from "../../lib/base/words.ts";
import type { Obstacle, Update } from "../../proto/gen/batuta/view_pb.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import { ask } from "./answers.ts";
import { onlyCauses } from "../../resources/reasons/problem_text.ts";

/** A list also works for a caller who may not ask, or may open no further watch. */
const NO_ANSWER = new Set(["permissionDenied", "resourceExhausted"]);

const MAX_WARNINGS = 3;

function askIfAllowed(...query: Parameters<typeof ask>): Promise<Update["content"][]> {
  return Array.fromAsync(ask(...query)).catch((error) => {
    if (NO_ANSWER.has(codeOf(error) ?? "")) return [];
    throw error;
  });
}

/** The open problems that the caller may read, the most urgent first. */
export async function readProblems(channel: Channel): Promise<Obstacle[]> {
  const updates = await askIfAllowed(channel, { case: "problems", value: true });
  return updates.flatMap((each) => each.case === "explanation" ? each.value.obstacles : []);
}

/** The word for a machine's state, and why it is not idle. */
export interface MachineCondition {
  readonly stage: string;
  readonly reason: string;
}

/** By UUID, the condition of each machine as the web interface shows it. */
export async function readMachineConditions(
  channel: Channel,
  query: { readonly cluster?: string; readonly machine?: string },
): Promise<Map<string, MachineCondition>> {
  const updates = await askIfAllowed(channel, { case: "fleet", value: query });
  return new Map(updates.flatMap((each) => {
    if (each.case !== "fleet") return [];
    const { ids, names, reason, stage, strings } = each.value;
    return ids.map((id, at) => {
      const text = strings[reason[at] ?? 0] ?? "";
      return [id, {
        stage: strings[stage[at] ?? 0] ?? "",
        reason: text.replaceAll("<machine>", () => names[at] || id),
      }] as const;
    });
  }));
}

/** Follows a table with its most urgent problems. Standard output keeps only the rows. */
export function warnOfProblems(problems: readonly Obstacle[]): void {
  const urgent = onlyCauses(problems).filter(({ needsPerson, isOutage }) =>
    needsPerson || isOutage
  );
  for (const { reason, clusters, needsPerson, machine, count } of urgent.slice(0, MAX_WARNINGS)) {
    const where = clusters.length === 0 ? "" : ` in ${listedNames(clusters)}`;
    const who = machine === "" ? "" : ` (${count} ${count === 1 ? "machine" : "machines"})`;
    console.error(
      oneLine(`${needsPerson ? "Action required" : "Not ready"}${where}: ${reason}${who}`),
    );
  }
  if (urgent.length > 0) {
    console.error('For all problems and next steps, run "batuta ctl explain".');
  }
}
