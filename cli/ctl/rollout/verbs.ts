// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl rollout pause`, `resume`, `undo`, `skip` and `approve`. The server decides their effects. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { ctl } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { type Channel, createClient } from "../../../lib/rpc/client.ts";
import { GitSourceService } from "../../../proto/gen/batuta/git_source_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import type { RolloutVerb } from "../../../resources/rollout/verbs.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { progressFrames } from "../answers.ts";
import { withState } from "../connect.ts";
import { formatStatus } from "../git_sources/status.ts";
import { getSource, runSuspend, runSync } from "../git_sources/source.ts";
import { runRevert } from "../history/revert.ts";
import { firstFrame } from "../live_view.ts";
import { runOnStagedUpgrade, skipClusters } from "./staged_verbs.ts";
import { DRY_RUN, pauseOf, runOnServer, type VerbOptions } from "./verb_request.ts";

function checkGiven(name: string, text: string | undefined): void {
  // An unset shell variable must not select the only cluster.
  if (text?.trim() === "") throw usageError(`${name} must not be empty`);
}

/** Runs a verb on any target. */
export async function runVerb(
  verb: RolloutVerb,
  word: string | undefined,
  options: VerbOptions,
): Promise<void> {
  checkGiven("the target", word);
  checkGiven("--selector", options.selector);
  const target = word?.trim() ?? "";
  const [, prefix = "", name = ""] = /^(fleet|source|change)\/(.+)$/i.exec(target) ?? [];
  const kind = prefix.toLowerCase();
  await withState(options, async (state, channel) => {
    if (verb === "skip" && await skipClusters(state, channel, target, options)) return;
    if (kind === "" || await isRolloutOfCluster(state, channel, prefix, name)) {
      return await runOnServer(channel, verb, target, options);
    }
    const ofPause = verb === "pause" && kind !== "change" ? [] : ["for", "reason"] as const;
    const ofResume = kind === "fleet" ? [] : ["now"] as const;
    const unsupported = (["selector", "all", "except", ...ofResume, ...ofPause] as const)
      .find((flag) => options[flag] !== undefined);
    if (unsupported) throw usageError(`--${unsupported} cannot be used with ${kind}/NAME`);
    if (options.acceptDowntime) {
      throw usageError(`--accept-downtime cannot be used with ${kind}/NAME`);
    }
    if (kind === "fleet") return await runOnStagedUpgrade(channel, verb, name, options);
    if (kind === "source") return await runOnSource(channel, verb, name, options);
    if (verb !== "undo") {
      throw usageError(`a change of the history can only be undone: got "${target}"`);
    }
    await runRevert(name, options);
  });
}

/** A cluster may be called "fleet", "source" or "change" too. */
async function isRolloutOfCluster(
  state: State,
  channel: Channel,
  cluster: string,
  name: string,
): Promise<boolean> {
  if (!(await findResources(state, Cluster)).some(({ metadata }) => metadata.id === cluster)) {
    return false;
  }
  const { operations } = await firstFrame(progressFrames({ state, channel }, cluster));
  return operations.some(({ kind, rollouts, changes }) =>
    [kind, ...rollouts, ...changes.flatMap((each) => [each.id, each.name])].includes(name)
  );
}

async function runOnSource(
  channel: Channel,
  verb: RolloutVerb,
  path: string,
  options: VerbOptions,
): Promise<void> {
  const [name = "", confirmation] = path.split("/");
  if (verb === "undo" || verb === "skip") {
    throw usageError(
      `cannot ${verb} a git source: revert its commit, or stop it with "${
        ctl("rollout", "pause", `source/${name}`)
      }"`,
    );
  }
  const info = await getSource(createClient(GitSourceService, channel), name);
  if (verb === "approve" && !confirmation) {
    writeOutput(formatStatus(info));
    const id = info.status?.confirmation;
    const cause = id
      ? `data would be lost; to allow the deletions above, run "${
        ctl("rollout", "approve", `source/${name}/${id}`)
      }"`
      : "no deletion waits for an approval";
    throw new CodedError("failedPrecondition", `Cannot approve git source "${name}": ${cause}`);
  }
  if (options.dryRun) return writeOutput(`${formatStatus(info)}${DRY_RUN}\n`);
  if (verb === "approve") {
    return await runSync(name, { timeout: "none", ...options, confirm: confirmation ?? "" });
  }
  const isPause = verb === "pause";
  await runSuspend(name, isPause, { ...options, ...isPause && { wait: false } }, pauseOf(options));
}
