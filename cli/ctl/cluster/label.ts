// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster label`. @module */

import { retryOnConflict } from "../../../lib/base/retry.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import { draftOf, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { isUserLabel, userLabelsOf } from "../../../resources/user_labels.ts";
import { usageError } from "../../usage.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printLabels, readLabelEdits } from "../labels.ts";
import { isData, type OutputOptions, requireText } from "../output/formats.ts";
import { applyChange, warnOfOwners } from "../plan/change_set.ts";
import { getCluster, readCluster } from "./list.ts";
import { type DryRunOptions, planDryRun } from "../plan/dry_run.ts";

/** Parses changes to a cluster's labels, and refuses those of the server. */
export function readClusterLabels(words: readonly string[]): ReturnType<typeof readLabelEdits> {
  const edits = readLabelEdits(words);
  const reserved = [...edits.keys()].find((key) => !isUserLabel(key));
  if (reserved === undefined) return edits;
  throw usageError(`label "${reserved}" has a prefix that is reserved for the server`);
}

/** Sets and removes labels and keeps the others. Without edits, prints all labels. */
export async function runClusterLabel(
  name: string,
  words: readonly string[],
  options: ConnectOptions & OutputOptions & DryRunOptions,
): Promise<void> {
  const edits = readClusterLabels(words);
  if (options.dryRun) requireText(options.output, "--dry-run");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const { labels, isChanged } = await retryOnConflict(async () => {
      const stored = await readCluster(state, id);
      const { metadata, spec } = stored;
      const next = new Map(Object.entries(metadata.labels));
      for (const [key, value] of edits) {
        if (value === undefined) next.delete(key);
        else next.set(key, value);
      }
      const labels = Object.fromEntries(next);
      const changes = [applyChange(draftOf(Cluster, metadata, { spec, labels }))];
      if (options.dryRun) await planDryRun(channel, changes, `label cluster ${id}`, words);
      if (options.dryRun || sameRecord(labels, metadata.labels)) {
        return { labels, isChanged: false };
      }
      await warnOfOwners(channel, changes);
      await replaceResource(state, Cluster, stored, { spec, labels });
      return { labels, isChanged: true };
    });
    if (options.dryRun) return;
    if (edits.size === 0 || isData(options.output)) {
      return printLabels(options.output, userLabelsOf(labels));
    }
    console.log(`labels of cluster ${id} ${isChanged ? "updated" : "unchanged"}`);
  });
}
