// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows and changes a cluster's version contract. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource } from "../../../lib/cosi/typed.ts";
import { parseRelease } from "../../../lib/lang/version.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { writeOutput } from "../../output_write.ts";
import { usageError } from "../../usage.ts";
import { withState } from "../connect.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { getCluster, readCluster } from "./list.ts";
import { type OutputOptions, requireText } from "../output/formats.ts";
import { printDescription } from "../output/print.ts";

/** Parses a contract. */
export function readContract(option: string, text: string): string {
  const release = parseRelease(text.trim());
  if (release === undefined) {
    throw usageError(`${option} must be a version such as v1.13: got "${text}"`);
  }
  return `v${release.major}.${release.minor}`;
}

/** The contract of a cluster. */
export async function describeContract(state: State, id: string) {
  const pinned = (await findResource(state, ClusterConfigVersion, id))?.spec;
  if (pinned === undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cluster "${id}" has no version contract yet: run "${sh`batuta ctl explain cluster ${id}`}"`,
    );
  }
  const origin = pinned.initialVersion && ` (raised from ${pinned.initialVersion})`;
  return {
    data: { cluster: id, contract: pinned.version, raisedFrom: pinned.initialVersion },
    text: `Cluster ${id} has the version contract ${pinned.version}${origin}\n`,
  };
}

/** Prints the contract. With `--to`, previews the change and applies it. */
export async function runClusterContract(
  name: string,
  options: ReviewOptions & OutputOptions & { readonly to?: string },
): Promise<void> {
  const wanted = options.to === undefined ? undefined : readContract("--to", options.to);
  if (wanted !== undefined) requireText(options.output, "--to");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const [cluster, described] = [await readCluster(state, id), await describeContract(state, id)];
    const { contract } = described.data;
    printDescription(options.output, described);
    if (wanted === undefined || wanted === contract) return;
    const annotations = { ...cluster.metadata.annotations, [SETTINGS.contract.key]: wanted };
    const draft = draftOf(Cluster, cluster.metadata, { spec: cluster.spec, annotations });
    const isApplied = await reviewAndApply(channel, [applyChange(draft)], {
      question: `Change the version contract of cluster ${id} to ${wanted}?`,
      alwaysAsks: true,
    }, options);
    if (!isApplied) return;
    const undo = sh`batuta ctl cluster set ${id} --contract ${contract}`;
    writeOutput(
      `cluster ${id} moves to the version contract ${wanted}; to undo it, run "${undo}"\n`,
    );
  });
}
