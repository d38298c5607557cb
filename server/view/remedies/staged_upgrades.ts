// SPDX-License-Identifier: AGPL-3.0-or-later

/** The remedies for a staged upgrade that has stopped, or is late in a cluster. @module */

import { peekResource } from "../../../lib/cosi/typed.ts";
import { StagedCluster_State as State } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { FIX_HEALTH_CHECK } from "../../../resources/reasons/advice.ts";
import {
  commandRemedy,
  type Loss,
  manualRemedy,
  NO_LOSS,
  type Remedy,
} from "../../../resources/reasons/remedy.ts";
import { isChecking } from "../../../resources/staged_upgrades/awaited.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { MAX_COMMANDS, type Situation } from "./situation.ts";

const CHANGE: Loss = { loss: "change", loses: "that change, in every cluster that has it" };
const STEPS: Loss = { loss: "change", loses: "the remaining steps and checks in that cluster" };

function skip(upgrade: string, cluster: string): Remedy {
  const description = `Leave cluster ${cluster} out of staged upgrade ${upgrade}.`;
  return commandRemedy(description, ["rollout", "skip", `fleet/${upgrade}/${cluster}`], STEPS);
}

/** Undoing a revert would roll the reverted change out again. */
export function undoStagedUpgrade({ reader, ref: { id } }: Situation): Remedy[] {
  const { change } = peekResource(reader, StagedUpgrade, id)?.spec.settings ?? {};
  if (change?.reverts) return [];
  return [
    change?.gitSource
      ? manualRemedy(`Revert the commit in git source ${change.gitSource}.`, "revertCommit", CHANGE)
      : commandRemedy("Undo the staged upgrade.", ["rollout", "undo", `fleet/${id}`], CHANGE),
  ];
}

/** A resume tries every failed cluster again, also one that was deleted or is managed elsewhere. */
export function skipFailedClusters({ reader, ref: { id } }: Situation): Remedy[] {
  const spec = peekResource(reader, StagedUpgrade, id)?.spec;
  const failed = spec ? clustersIn(spec, State.FAILED) : [];
  return failed.slice(0, MAX_COMMANDS).map(({ name }) => skip(id, name));
}

/** For the cluster of a situation, in which this staged upgrade has exceeded the progress deadline. */
export function adviseLateStage({ reader, cluster }: Situation, upgrade: string): Remedy[] {
  const entry = peekResource(reader, StagedUpgrade, upgrade)?.spec.clusters
    .find(({ name }) => name === cluster);
  if (entry === undefined) return [];
  return [
    ...isChecking(entry)
      ? [manualRemedy(FIX_HEALTH_CHECK.description, "fixHealthCheck", NO_LOSS)]
      : [],
    skip(upgrade, cluster),
  ];
}
