// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster contract`: shows and changes a cluster's version contract. @module */

import { CodedError } from "../../../base/errors.ts";
import { sh } from "../../../base/shell.ts";
import { draftOf, findResource } from "../../../cosi/typed.ts";
import { parseRelease } from "../../../lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_config_version.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { withState } from "../connect.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { getCluster } from "./list.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { print } from "../output/print.ts";

function readContract(text: string): string {
  const release = parseRelease(text.trim());
  if (release === undefined) {
    throw usageError(`--to must be a version such as v1.13: got "${text}"`);
  }
  return `v${release.major}.${release.minor}`;
}

/** Prints the contract. With `--to`, previews the change and applies it. */
export async function runClusterContract(
  name: string,
  options: ReviewOptions & OutputOptions & { readonly to?: string },
): Promise<void> {
  const wanted = options.to === undefined ? undefined : readContract(options.to);
  if (wanted !== undefined) requireText(options.output, "--to");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const cluster = await findResource(state, Cluster, id);
    const pinned = (await findResource(state, ClusterConfigVersion, id))?.spec;
    if (cluster === undefined || pinned === undefined) {
      throw new CodedError(
        "failedPrecondition",
        `Cluster "${id}" has no version contract yet: run "${sh`batuta ctl explain cluster ${id}`}"`,
      );
    }
    const origin = pinned.initialVersion && ` (raised from ${pinned.initialVersion})`;
    print(options.output, {
      cluster: id,
      contract: pinned.version,
      raisedFrom: pinned.initialVersion,
    }, () => `Cluster ${id} has the version contract ${pinned.version}${origin}\n`);
    if (wanted === undefined || wanted === pinned.version) return;
    const annotations = { ...cluster.metadata.annotations, [SETTINGS.contract.key]: wanted };
    const draft = draftOf(Cluster, cluster.metadata, { spec: cluster.spec, annotations });
    const isApplied = await reviewAndApply(channel, [applyChange(draft)], {
      question: `Change the version contract of cluster ${id} to ${wanted}?`,
      alwaysAsks: true,
    }, options);
    if (!isApplied) return;
    const undo = sh`batuta ctl cluster contract ${id} --to ${pinned.version}`;
    writeOutput(
      `cluster ${id} moves to the version contract ${wanted}; to undo it, run "${undo}"\n`,
    );
  });
}
