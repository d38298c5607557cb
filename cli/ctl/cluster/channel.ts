// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster channel`: shows or sets the release channel of a cluster. @module */

import { CodedError } from "../../../base/errors.ts";
import { retryOnConflict } from "../../../base/retry.ts";
import { oneLine } from "../../../base/words.ts";
import type { Resource } from "../../../cosi/resource.ts";
import { sameRecord } from "../../../cosi/state/same_record.ts";
import type { State } from "../../../cosi/state/state.ts";
import { draftOf, findResource, replaceResource } from "../../../cosi/typed.ts";
import type { ComponentReleases } from "../../../proto/gen/batuta/release_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { isNewerPatch, PATCH_CHANNEL } from "../../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import type { Channel } from "../../../rpc/client.ts";
import { writeOutput } from "../../output_write.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { usageError } from "../../usage.ts";
import { applyChange, warnOfOwners } from "../plan/change_set.ts";
import { getCluster } from "./list.ts";

/** Sets the channel and the delay if they are given, and prints the available upgrades. */
export async function runClusterChannel(
  name: string,
  word: string | undefined,
  options: ConnectOptions & { readonly delay?: string },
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
    const lines = [
      annotations[SETTINGS.releaseChannel.key] === undefined
        ? `cluster ${id} follows no release channel`
        : `cluster ${id} follows patch releases with a delay of ${
          annotations[SETTINGS.releaseDelayMs.key] ?? SETTINGS.releaseDelayMs.fallback
        }`,
      status?.talos && describe("Talos", status.talos),
      status?.kubernetes && describe("Kubernetes", status.kubernetes),
      status?.reason,
    ];
    writeOutput(lines.flatMap((line) => line ? `${oneLine(line)}\n` : []).join(""));
  });
}

async function readCluster(state: State, id: string): Promise<Resource<typeof Cluster>> {
  const cluster = await findResource(state, Cluster, id);
  if (cluster === undefined) throw new CodedError("notFound", `Cluster "${id}" was deleted`);
  return cluster;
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
