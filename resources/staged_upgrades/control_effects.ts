// SPDX-License-Identifier: AGPL-3.0-or-later

/** Says which clusters a command on a staged upgrade stops or releases. @module */

import { listedNames } from "../../lib/base/words.ts";
import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { clustersIn } from "./summary.ts";

const MAX_NAMES = 10;

/** The number of the wave that an approval or the end of a soak time releases, from 1. */
export function nextWaveOf({ waves }: StagedUpgradeSpec): number {
  return waves.findIndex(({ finishedMs }) => finishedMs === 0) + 1;
}

/** One sentence for each group of clusters. `spec` is the status before the command. */
export function listControlEffects(
  verb: "pause" | "resume" | "approve" | "endSoak" | "abort",
  spec: StagedUpgradeSpec,
): string[] {
  const line = (text: string, clusters: readonly StagedCluster[]): string[] =>
    clusters.length === 0
      ? []
      : [`${text} ${listedNames(clusters.map(({ name }) => name), MAX_NAMES)}.`];
  const [started, pending] = [clustersIn(spec, State.UPGRADING), clustersIn(spec, State.PENDING)];
  const released = spec.phase === Phase.RUNNING
    ? []
    : line("Releases the change on the remaining machines of", started);
  switch (verb) {
    case "pause":
      return line("Stops before the next machine of", started);
    case "resume":
      if (spec.phase === Phase.RUNNING) return [];
      return [
        ...released,
        ...spec.phase === Phase.FAILED
          ? line("Tries the change again in", clustersIn(spec, State.FAILED))
          : [],
        ...line("Releases the waves of", pending),
      ];
    case "approve":
    case "endSoak":
      return line("Releases the wave of", pending.filter(({ wave }) => wave === pending[0]?.wave));
    case "abort":
      return [
        ...spec.phase === Phase.RUNNING
          ? line("The change still reaches all machines of", started)
          : released,
        ...line("Skips", pending),
      ];
  }
}
