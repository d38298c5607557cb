// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows or sets the release channel of a cluster. @module */

import { retryOnConflict } from "../../../lib/base/retry.ts";
import { oneLine } from "../../../lib/base/words.ts";
import { sameRecord } from "../../../lib/cosi/state/same_record.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import {
  draftOf,
  findResource,
  findResources,
  replaceResource,
  selectionOf,
} from "../../../lib/cosi/typed.ts";
import type { ComponentReleases } from "../../../proto/gen/batuta/release_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { isNewerPatch, PATCH_CHANNEL } from "../../../resources/release/channel.ts";
import { ClusterReleaseStatus } from "../../../resources/release/cluster_release_status.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { usageError } from "../../usage.ts";
import { applyChange, warnOfOwners } from "../plan/change_set.ts";
import { getCluster, readCluster } from "./list.ts";
import { parseDuration } from "../../../lib/lang/duration.ts";
import { type Description, printDescription } from "../output/print.ts";
import type { OutputOptions } from "../output/formats.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";

/** Sets the channel and the delay if they are given, and prints the available upgrades. */
export async function runClusterChannel(
  name: string,
  word: string | undefined,
  options: ConnectOptions & OutputOptions & { readonly delay?: string },
): Promise<void> {
  const [channel, delay] = readChannel(word, options.delay, "--delay");
  await withState(options, async (state, connection) => {
    const id = await getCluster(state, name);
    if (channel !== undefined) {
      await retryOnConflict(() => setChannel(state, connection, id, channel, delay));
    }
    printDescription(options.output, await describeChannel(state, id));
  });
}

/** Checks a channel, and the delay of this option. */
export function readChannel(
  word: string | undefined,
  given: string | undefined,
  option: string,
): (string | undefined)[] {
  const [channel, delay] = [word, given].map((text) => text?.trim().toLowerCase());
  if (channel !== undefined && channel !== PATCH_CHANNEL && channel !== "none") {
    throw usageError(`the channel must be "${PATCH_CHANNEL}" or "none": got "${word}"`);
  }
  const [syntax, isValid] = SETTINGS.releaseDelayMs.syntax;
  if (delay !== undefined && !isValid(delay)) {
    throw usageError(`${option} must be ${syntax}: got "${given}"`);
  }
  if (delay !== undefined && channel !== PATCH_CHANNEL) {
    throw usageError(`${option} needs the channel "${PATCH_CHANNEL}"`);
  }
  return [channel, delay];
}

/** The channel of a cluster, and the available upgrades. */
export async function describeChannel(state: State, id: string): Promise<Description> {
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
    ...await describeOtherVersions(state, id),
    status?.kubernetes && describe("Kubernetes", status.kubernetes),
    status?.reason,
  ];
  return { data, text: lines.flatMap((line) => line ? `${oneLine(line)}\n` : []).join("") };
}

/** The releases compare the desired version, which some machines may not run. */
async function describeOtherVersions(state: State, cluster: string): Promise<string[]> {
  const all = await findResources(state, MachineProblems, selectionOf({ [LABEL_CLUSTER]: cluster }))
    // An older server does not have the type.
    .catch((error) => codeOf(error) === undefined ? Promise.reject(error) : []);
  const messages = all.flatMap(({ spec }) => spec.problems)
    .flatMap(({ code, message }) => code === LastingReason.TalosVersionDiffers.code ? message : []);
  return [...Map.groupBy(messages, (message) => message)]
    .map(([message, { length }]) => `warning for ${length} of its machines: ${message}`);
}

/** The annotations of a Cluster that follows this channel. */
export function withChannel(
  before: Readonly<Record<string, string>>,
  channel: string,
  delay: string | undefined,
): Record<string, string> {
  const annotations = { ...before };
  if (channel === PATCH_CHANNEL) {
    annotations[SETTINGS.releaseChannel.key] = channel;
    if (delay !== undefined) annotations[SETTINGS.releaseDelayMs.key] = delay;
  } else {
    delete annotations[SETTINGS.releaseChannel.key];
    delete annotations[SETTINGS.releaseDelayMs.key];
  }
  return annotations;
}

async function setChannel(
  state: State,
  connection: Channel,
  id: string,
  channel: string,
  delay: string | undefined,
): Promise<void> {
  const cluster = await readCluster(state, id);
  const annotations = withChannel(cluster.metadata.annotations, channel, delay);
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
