// SPDX-License-Identifier: AGPL-3.0-or-later

/** The start and the outcome of a stored rollout. Upgrades and CA rotations have their own events. @module */

import { Rollout } from "../../../resources/rollout/rollout.ts";
import { aboutPatches, spanOf } from "./draft.ts";
import { type Rule, rule, type Sentence } from "./rule.ts";
import {
  RolloutChange_Kind as Kind,
  type RolloutSpec,
  RolloutSpec_Outcome as Outcome,
} from "../../../proto/gen/batuta/rollout_record_pb.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { listResources } from "../../../lib/cosi/typed.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";

/** The key under which release 0.5.0 stored an open rollout among the conditions. */
export const FORMER_ROLLOUT_KEY = "rollout";

const SUBJECTS: Partial<Record<Kind, string>> = {
  [Kind.SECRET]: "a secret's new value",
  [Kind.SETTINGS]: "new settings",
  [Kind.REBOOT]: "a requested reboot",
};

/** The events of a Rollout. */
export const ROLLOUT_RULE: Rule = rule(Rollout, "inCluster", ({ before, after, state }) => {
  if (after === undefined || before?.spec.outcome === after.spec.outcome) return [];
  const { change, outcome, started, ended, machines } = after.spec;
  const total = listResources(state, ClusterMachineStatus, {
    [LABEL_CLUSTER]: after.metadata.labels[LABEL_CLUSTER] ?? "",
  }).length;
  const reach = `${machines.filter(({ hasReceived }) => hasReceived).length} of ${total} ${
    total === 1 ? "machine" : "machines"
  }`;
  const span = spanOf(instantMs(ended) - instantMs(started));
  const verb = change?.kind === Kind.PATCH && change.revision === "" ? "Removing" : "Rolling out";
  const isRetried = before?.spec.outcome === Outcome.ROLLED_BACK && outcome === Outcome.PROGRESSING;
  const hasFinished = outcome === Outcome.SUCCEEDED || outcome === Outcome.PARTIAL;
  const about = sentenceAbout(after.spec);
  return [
    before === undefined && about("RolloutStarted", (subject) => `${verb} ${subject}`),
    isRetried && about("RolloutStarted", (subject) => `Retrying ${subject}`),
    outcome === Outcome.ROLLED_BACK &&
    about(
      "RolloutStopped",
      (subject) => `The rollout of ${subject} stopped at a rollback; it reached ${reach}`,
    ),
    hasFinished &&
    about(
      "RolloutFinished",
      (subject) => `The rollout of ${subject} finished after ${span}; it changed ${reach}`,
    ),
  ];
});

function sentenceAbout({ change }: RolloutSpec) {
  return (reason: string, words: (subject: string) => string): Sentence | undefined => {
    const common = { kind: "rollout", reason, isFailure: reason === "RolloutStopped" } as const;
    if (change?.kind === Kind.PATCH) return { ...common, ...aboutPatches([change.subject], words) };
    const subject = SUBJECTS[change?.kind ?? Kind.CONFIG];
    return subject === undefined ? undefined : { ...common, text: words(subject) };
  };
}
