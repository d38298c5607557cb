// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The events of a staged upgrade: its approvals and pauses, and its steps in the timeline of each
 * cluster. Its start, its failure and its end are findings of notifications.
 *
 * @module
 */

import {
  type StagedCluster,
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { describeTarget } from "../../../resources/staged_upgrades/summary.ts";
import { type Rule, rule, say, type Sentence } from "./rule.ts";

/** Only Operators see the details, which may name a config patch or a user. */
function tell(reason: string, text: string, detail: string, more = {}): Sentence {
  return say("rollout", reason, text, { operatorText: detail && `${text}: ${detail}`, ...more });
}

function ofCluster(
  title: string,
  { settings }: StagedUpgradeSpec,
  { name: cluster, state, wave, message }: StagedCluster,
): Sentence | false {
  const [target, more] = [describeTarget(settings), { cluster }];
  const role = wave === 0 ? "as its canary" : `in wave ${wave + 1}`;
  switch (state) {
    case State.UPGRADING:
      return tell("StagedClusterStarted", `${title} started in ${cluster} ${role}`, target, more);
    case State.UPGRADED:
      return tell("StagedClusterFinished", `${title} finished in ${cluster}`, target, more);
    case State.FAILED:
      return tell("StagedClusterFailed", `${title} failed in ${cluster}`, message, {
        cluster,
        isFailure: true,
      });
    case State.SKIPPED:
      return wave >= 0 && tell("StagedClusterSkipped", `${title} skips ${cluster}`, message, more);
    default:
      return false;
  }
}

/** The rule for StagedUpgrades. */
export const STAGED_UPGRADE_RULE: Rule = rule(StagedUpgrade, "server", ({ before, after, id }) => {
  if (after === undefined) return [];
  const [was, is, title] = [before?.spec, after.spec, `Staged upgrade ${id}`];
  const states = new Map(was?.clusters.map(({ name, state }) => [name, state]));
  const wasStopped = was?.phase === Phase.PAUSED || was?.phase === Phase.FAILED;
  return [
    is.phase === Phase.PAUSED && was?.phase !== Phase.PAUSED &&
    say("rollout", "StagedUpgradePaused", `${title} was paused`, {
      operatorText: `${title} was ${is.message}`,
    }),
    wasStopped && is.phase === Phase.RUNNING &&
    tell("StagedUpgradeResumed", `${title} was resumed`, ""),
    ...is.waves.map(({ approvedMs, approvedBy }, wave) => {
      const text = `Wave ${wave + 1} of staged upgrade ${id} was approved`;
      return approvedMs > (was?.waves[wave]?.approvedMs ?? 0) &&
        say("rollout", "WaveApproved", text, { operatorText: `${text} by ${approvedBy}` });
    }),
    ...is.clusters.filter(({ name, state }) => state !== states.get(name))
      .map((cluster) => ofCluster(title, is, cluster)),
  ];
});
