// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster channel`: shows or sets the release channel of a cluster. @module */

import { retryOnConflict } from "../../../base/retry.ts";
import { oneLine } from "../../../base/words.ts";
import { sameRecord } from "../../../cosi/state/same_record.ts";
import type { State } from "../../../cosi/state/state.ts";
import { draftOf, findResource, replaceResource } from "../../../cosi/typed.ts";
import type { ComponentReleases } from "../../../proto/gen/batuta/release_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { isNewerPatch, PATCH_CHANNEL } from "../../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import type { Channel } from "../../../rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { usageError } from "../../usage.ts";
import { applyChange, warnOfOwners } from "../plan/change_set.ts";
import { getCluster, readCluster } from "./list.ts";
import { parseDuration } from "../../../lang/duration.ts";
import { print } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";

/** Sets the channel and the delay if they are given, and prints the available upgrades. */
export async function runClusterChannel(
  name: string,
  word: string | undefined,
  options: ConnectOptions & OutputOptions & { readonly delay?: string },
): Promise<void> {
  const [channel, delay] = [word, options.delay].map((text) => text?.trim().toLowerCase());
  if (channel !== undefined && channel !== PATCH_CHANNEL && channel !== "none") {
    throw usageError(`the channel must be "${PATCH_CHANNEL}" or "none": got "${word}"`);
  }
  const [syntax, isValid] = SETTINGS.releaseDelayMs.syntax;
  if (delay !== undefined && !isValid(delay)) {
    throw usageError(`--delay must be ${syntax}: got "${options.delay}"`);
  }
  if (delay !== undefined && channel !== PATCH_CHANNEL) {
    throw usageError(`--delay needs the channel "${PATCH_CHANNEL}" after the cluster's name`);
  }
  await withState(options, async (state, connection) => {
    const id = await getCluster(state, name);
    if (channel !== undefined) {
      await retryOnConflict(() => setChannel(state, connection, id, channel, delay));
    }
    // The server delays this read until it has processed the preceding write.
    const status = (await findResource(state, ClusterReleaseStatus, id))?.spec;
    const { annotations } = (await readCluster(state, id)).metadata;
    const followed = annotations[SETTINGS.releaseChannel.key];
    const wait = annotations[SETTINGS.releaseDelayMs.key] ?? SETTINGS.releaseDelayMs.fallback;
    const data = {
      cluster: id,
      channel: followed ?? "none",
      delaySeconds: parseDuration(wait),
      talos: releasesOf(status?.talos),
      kubernetes: releasesOf(status?.kubernetes),
      reason: status?.reason ?? "",
    };
    const lines = [
      followed === undefined
        ? `cluster ${id} follows no release channel`
        : `cluster ${id} follows patch releases with a delay of ${wait}`,
      status?.talos && describe("Talos", status.talos),
      status?.kubernetes && describe("Kubernetes", status.kubernetes),
      status?.reason,
    ];
    print(
      options.output,
      data,
      () => lines.flatMap((line) => line ? `${oneLine(line)}\n` : []).join(""),
    );
  });
}

async function setChannel(
  state: State,
  connection: Channel,
  id: string,
  channel: string,
  delay: string | undefined,
): Promise<void> {
  const cluster = await readCluster(state, id);
  const annotations = { ...cluster.metadata.annotations };
  if (channel === PATCH_CHANNEL) {
    annotations[SETTINGS.releaseChannel.key] = channel;
    if (delay !== undefined) annotations[SETTINGS.releaseDelayMs.key] = delay;
  } else {
    delete annotations[SETTINGS.releaseChannel.key];
    delete annotations[SETTINGS.releaseDelayMs.key];
  }
  if (sameRecord(annotations, cluster.metadata.annotations)) return;
  const content = { spec: cluster.spec, annotations };
  await warnOfOwners(connection, [applyChange(draftOf(Cluster, cluster.metadata, content))]);
  await replaceResource(state, Cluster, cluster, content);
}

function releasesOf(releases: ComponentReleases | undefined) {
  if (releases === undefined) return null;
  const { version, newestPatch, nextMinor, skipped } = releases;
  return { version, outdated: isNewerPatch(newestPatch, version), newestPatch, nextMinor, skipped };
}

function describe(name: string, releases: ComponentReleases): string {
  const { version, newestPatch, nextMinor, skipped } = releases;
  return [
    `${name} ${version}: ${
      isNewerPatch(newestPatch, version) ? `outdated, ${newestPatch} is offered` : "up to date"
    }`,
    isNewerPatch(skipped, version) && `${skipped} was rolled back`,
    nextMinor && `the next minor version is ${nextMinor}`,
  ].filter(Boolean).join("; ");
}
