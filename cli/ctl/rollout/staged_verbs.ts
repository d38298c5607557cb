// SPDX-License-Identifier: AGPL-3.0-or-later

/** The rollout verbs for staged upgrades and their clusters. @module */

import { create } from "@bufbuild/protobuf";
import { CodedError } from "../../../lib/base/errors.ts";
import { createRemoteState } from "../../../lib/cosi/remote/client.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import {
  StagedCluster_State as ClusterState,
  StagedUpgradeService,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeSpecSchema,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { RolloutVerb } from "../../../resources/rollout/verbs.ts";
import { isSkippable } from "../../../resources/staged_upgrades/awaited.ts";
import { listControlEffects } from "../../../resources/staged_upgrades/control_effects.ts";
import { hasEnded } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { progressFrames } from "../answers.ts";
import { confirm } from "../confirm.ts";
import { firstFrame } from "../live_view.ts";
import { reviewAndApply } from "../plan/review.ts";
import { runRevert } from "../staged_upgrades/staged_change.ts";
import { find, follow, runControl, runSkip } from "../staged_upgrades/staged_upgrades.ts";
import { readSelection, readTimeout } from "../usage.ts";
import { subjectsOf } from "./subjects.ts";
import { DRY_RUN, pauseOf, type VerbOptions } from "./verb_request.ts";

/** Runs a verb on `fleet/NAME`. */
export async function runOnStagedUpgrade(
  channel: Channel,
  verb: RolloutVerb,
  word: string,
  options: VerbOptions,
): Promise<void> {
  const client = createClient(StagedUpgradeService, channel);
  const { name, spec = create(StagedUpgradeSpecSchema) } = await find(client, word);
  if (verb === "undo") {
    return await (spec.settings?.change
      ? runRevert(name, options)
      : undoVersions(channel, name, spec, options));
  }
  const control = verb === "skip" ? "abort" : verb === "resume" && options.now ? "endSoak" : verb;
  if (options.dryRun) {
    return writeOutput([...listControlEffects(control, spec), DRY_RUN, ""].join("\n"));
  }
  if (verb === "skip") {
    await confirm({
      question: `End staged upgrade ${name}?`,
      effects: listControlEffects(control, spec),
    }, options);
  }
  if (control === "endSoak" && spec.phase === Phase.PAUSED) {
    await runControl("resume", name, options);
  }
  await runControl(control, name, options, pauseOf(options));
  const subjects = subjectsOf(options);
  if (verb === "pause" || verb === "skip") {
    for (const each of clustersIn(spec, ClusterState.UPGRADING)) subjects.clusters.add(each.name);
  } else if (options.wait) {
    subjects.stagedUpgrades.add(name);
    await follow(client, name, "text", readTimeout(options.timeout ?? "none"));
  }
}

/** The pause lasts until every rollback is written, so an interrupted command releases no machine. */
async function undoVersions(
  channel: Channel,
  name: string,
  spec: StagedUpgradeSpec,
  options: VerbOptions,
): Promise<void> {
  const client = createClient(StagedUpgradeService, channel);
  const advice =
    'a finished upgrade is not undone; "batuta ctl cluster upgrade" with the earlier version downgrades one cluster';
  if (hasEnded(spec)) {
    throw new CodedError("failedPrecondition", `Cannot undo staged upgrade "${name}": ${advice}`);
  }
  if (!options.dryRun) await runControl("pause", name, options);
  const { spec: paused = spec } = await find(client, name);
  for (
    const { name: cluster } of [
      ...clustersIn(paused, ClusterState.FAILED),
      ...clustersIn(paused, ClusterState.UPGRADING),
    ]
  ) {
    const { operations } = await firstFrame(
      progressFrames({ state: createRemoteState(channel), channel }, cluster),
    );
    if (!operations.some(({ actions }) => actions.some(({ kind }) => kind === "abort-upgrade"))) {
      continue;
    }
    const confirmation = { question: `Roll cluster ${cluster} back?`, alwaysAsks: true };
    await reviewAndApply(
      channel,
      { case: "upgrade", value: { cluster, abort: true } },
      confirmation,
      options,
    );
  }
  const upgraded = clustersIn(paused, ClusterState.UPGRADED).map((each) => each.name);
  if (upgraded.length > 0) console.log(`Still upgraded: ${upgraded.join(", ")}; ${advice}`);
  if (!options.dryRun) await client.abort({ name });
  console.log(options.dryRun ? DRY_RUN : `staged upgrade "${name}" is aborted`);
}

/** Leaves clusters out of their staged upgrades. Returns false if the target names no such cluster. */
export async function skipClusters(
  state: State,
  channel: Channel,
  target: string,
  options: VerbOptions,
): Promise<boolean> {
  if ((target === "") === (options.selector === undefined)) return false;
  const [, upgrade, word = target] = /^fleet\/(.+)\/(.+)$/i.exec(target) ?? [];
  const clusters = (await findResources(state, Cluster, readSelection(options.selector)))
    .map(({ metadata }) => metadata.id).filter((id) => word === "" || id === word);
  // A staged upgrade still lists a canary that was deleted.
  if (clusters.length === 0 && upgrade !== undefined) clusters.push(word);
  if (clusters.length === 0) return false;
  const { upgrades } = await createClient(StagedUpgradeService, channel).list({
    name: upgrade ?? "",
  });
  const skips = clusters.flatMap((cluster) => {
    const owners = upgrades.filter(({ spec }) =>
      spec && !hasEnded(spec) &&
      spec.clusters.some((each) => each.name === cluster && isSkippable(each))
    );
    if (owners.length <= 1) return owners.map(({ name }) => ({ name, cluster }));
    throw usageError(
      `cluster "${cluster}" is in several staged upgrades; name one of ${
        owners.map(({ name }) => `fleet/${name}/${cluster}`).join(", ")
      }`,
    );
  });
  for (const { name, cluster } of skips) {
    console.log(
      `Leaves cluster ${cluster} out of staged upgrade ${name}. A change that has started there continues.`,
    );
    if (!options.dryRun) await runSkip(name, cluster, options);
  }
  if (options.dryRun && skips.length > 0) console.log(DRY_RUN);
  return skips.length > 0;
}
