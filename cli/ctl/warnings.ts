// SPDX-License-Identifier: AGPL-3.0-or-later

/** Prints the problems and pauses that follow a list. Standard output keeps only the rows. @module */

import { listedNames, oneLine } from "../../lib/base/words.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import type { Channel } from "../../lib/rpc/client.ts";
import { ListService, type Warnings } from "../../proto/gen/batuta/lists_pb.ts";
import { type ConnectOptions, withState } from "./connect.ts";
import { type Format, isData, type OutputOptions } from "./output/formats.ts";
import { askServer } from "./questions.ts";
import { describeHold } from "./rollout/render.ts";

const MAX_PROBLEMS = 3;

/** Whether a format is read by people, who also get warnings. */
export function isForPeople(output: Format): boolean {
  return output !== "name" && !isData(output);
}

/** Prints the most urgent problems of one or more servers. */
export function warnOfProblems(all: readonly (Warnings | undefined)[]): void {
  const problems = all.flatMap((warnings) => warnings?.problems ?? []).slice(0, MAX_PROBLEMS);
  for (const { reason, clusters, needsPerson, machines } of problems) {
    const where = clusters.length === 0 ? "" : ` in ${listedNames(clusters)}`;
    const who = machines === 0 ? "" : ` (${machines} ${machines === 1 ? "machine" : "machines"})`;
    console.error(
      oneLine(`${needsPerson ? "Action required" : "Not ready"}${where}: ${reason}${who}`),
    );
  }
  if (problems.length > 0) {
    console.error('For all problems and next steps, run "batuta ctl explain".');
  }
}

/** Prints the pauses that are in effect. */
export function warnOfHolds(warnings: Warnings | undefined): void {
  for (const hold of warnings?.holds ?? []) console.error(describeHold(hold, hold.cluster));
  if (warnings?.hasMoreHolds) console.error('"batuta ctl doctor" lists the other pauses.');
}

/**
 * Runs a command whose answer has no warnings, asks for the pauses meanwhile, and prints them last.
 *
 * @param cluster If this names a cluster, the pauses of the others are left out.
 */
export async function withHolds(
  options: ConnectOptions & OutputOptions,
  work: (state: State, channel: Channel) => Promise<void>,
  cluster = "",
): Promise<void> {
  await withState(options, async (state, channel) => {
    const [, warnings] = await Promise.all([
      work(state, channel),
      isForPeople(options.output)
        ? askServer(state, ListService, (lists) => lists.listHolds({ cluster }))
        : undefined,
    ]);
    warnOfHolds(warnings);
  });
}
