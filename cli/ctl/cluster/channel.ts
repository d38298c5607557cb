// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster channel`: shows or sets the release channel of a cluster. @module */

import { CodedError } from "../../../base/errors.ts";
import { retryOnConflict } from "../../../base/retry.ts";
import { oneLine } from "../../../base/words.ts";
import type { Resource } from "../../../cosi/resource.ts";
import { sameRecord } from "../../../cosi/state/same_record.ts";
import type { State } from "../../../cosi/state/state.ts";
import { findResource, replaceResource } from "../../../cosi/typed.ts";
import type { ComponentReleases } from "../../../proto/gen/batuta/release_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ANNOTATION_RELEASE_CHANNEL, ANNOTATION_RELEASE_DELAY } from "../../../resources/labels.ts";
import {
  DEFAULT_RELEASE_DELAY,
  isNewerPatch,
  parseReleaseDelay,
  PATCH_CHANNEL,
  RELEASE_DELAY_SYNTAX,
} from "../../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import { managerOf } from "../../../resources/source/managed.ts";
import { writeOutput } from "../../output_write.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { warnOfManagers } from "../managed.ts";
import { usageError } from "../../usage.ts";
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
  if (delay !== undefined && parseReleaseDelay(delay) === undefined) {
    throw usageError(`--delay must be ${RELEASE_DELAY_SYNTAX}: got "${options.delay}"`);
  }
  if (delay !== undefined && channel !== PATCH_CHANNEL) {
    throw usageError(`--delay needs the channel "${PATCH_CHANNEL}" after the cluster's name`);
  }
  await withState(options, async (state) => {
    const id = await getCluster(state, name);
    if (channel !== undefined) await retryOnConflict(() => setChannel(state, id, channel, delay));
    // The server delays this read until it has processed the preceding write.
    const status = (await findResource(state, ClusterReleaseStatus, id))?.spec;
    const { annotations } = (await readCluster(state, id)).metadata;
    const lines = [
      annotations[ANNOTATION_RELEASE_CHANNEL] === undefined
        ? `cluster ${id} follows no release channel`
        : `cluster ${id} follows patch releases with a delay of ${
          annotations[ANNOTATION_RELEASE_DELAY] ?? DEFAULT_RELEASE_DELAY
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
  id: string,
  channel: string,
  delay: string | undefined,
): Promise<void> {
  const cluster = await readCluster(state, id);
  const annotations = { ...cluster.metadata.annotations };
  if (channel === PATCH_CHANNEL) {
    annotations[ANNOTATION_RELEASE_CHANNEL] = channel;
    if (delay !== undefined) annotations[ANNOTATION_RELEASE_DELAY] = delay;
  } else {
    delete annotations[ANNOTATION_RELEASE_CHANNEL];
    delete annotations[ANNOTATION_RELEASE_DELAY];
  }
  if (sameRecord(annotations, cluster.metadata.annotations)) return;
  await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
  warnOfManagers([managerOf(cluster.metadata)]);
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
