// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shows a cluster's image sources, and moves it to the server's. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, findResources } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  type ClusterSources,
  formatSources,
  isSameSources,
  sourcesOf,
} from "../../../resources/cluster/image_sources.ts";
import { ANNOTATION_IMAGE_SOURCES } from "../../../resources/labels.ts";
import { FeaturesConfig } from "../../../resources/system/server.ts";
import { withState } from "../connect.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply, type ReviewOptions } from "../plan/review.ts";
import { getCluster, readCluster } from "./list.ts";
import { isData, type OutputOptions, requireText } from "../output/formats.ts";
import { printDescription } from "../output/print.ts";

function settingsOf(sources: ClusterSources): Record<string, string> {
  return {
    Distribution: sources.distribution || "not set",
    "Image factory": sources.factory,
    "Installer image": sources.installerImage || "upstream's",
    "Kubernetes registry": sources.kubernetesRegistry || "upstream's",
    "Discovery service": sources.discoveryEndpoint || "upstream's",
    "Factory credentials": sources.credentialsRevision
      ? `revision ${sources.credentialsRevision}`
      : "not sent",
  };
}

function dataOf(sources: ClusterSources) {
  const { distribution, factory, installerImage, kubernetesRegistry, discoveryEndpoint } = sources;
  return { distribution, factory, installerImage, kubernetesRegistry, discoveryEndpoint };
}

function formatComparison(pinned: ClusterSources, offered: ClusterSources): string {
  const ofServer = settingsOf(offered);
  return Object.entries(settingsOf(pinned)).map(([name, value]) => {
    const difference = ofServer[name] === value ? "" : ` (server: ${ofServer[name]})`;
    return `${`${name}:`.padEnd(21)}${value}${difference}\n`;
  }).join("");
}

/** The sources that a cluster has pinned, and those of the server. */
export async function readSources(
  state: State,
  id: string,
): Promise<{ pinned: ClusterSources; offered: ClusterSources }> {
  const pinned = sourcesOf(await findResource(state, ClusterConfigVersion, id));
  const offered = sourcesOf((await findResources(state, FeaturesConfig))[0]);
  if (pinned === undefined || offered === undefined) {
    throw new CodedError(
      "failedPrecondition",
      `Cluster "${id}" has no image sources yet: run "${sh`batuta ctl explain cluster ${id}`}"`,
    );
  }
  return { pinned, offered };
}

/** Compares the sources of a cluster with those of the server. */
export async function describeImages(state: State, id: string) {
  const { pinned, offered } = await readSources(state, id);
  const upToDate = isSameSources(pinned, offered);
  const data = { cluster: id, upToDate, current: dataOf(pinned), server: dataOf(offered) };
  return { data, text: formatComparison(pinned, offered) };
}

/** Prints the sources. With `--update`, previews the move and applies it. */
export async function runClusterImages(
  name: string,
  options: ReviewOptions & OutputOptions & { readonly update?: boolean },
): Promise<void> {
  const { output } = options;
  if (options.update || options.dryRun) requireText(output, "--update and --dry-run");
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    const described = await describeImages(state, id);
    printDescription(output, described);
    if (isData(output)) return;
    if (described.data.upToDate) return console.log("The cluster uses the server's sources");
    if (!options.update && !options.dryRun) {
      return console.log(
        `To use the server's sources: ${sh`batuta ctl cluster set ${id} --update-images`}`,
      );
    }
    const [cluster, { offered }] = [await readCluster(state, id), await readSources(state, id)];
    const annotations = {
      ...cluster.metadata.annotations,
      [ANNOTATION_IMAGE_SOURCES]: formatSources(offered),
    };
    const draft = draftOf(Cluster, cluster.metadata, { spec: cluster.spec, annotations });
    const isApplied = await reviewAndApply(channel, [applyChange(draft)], {
      question: `Move cluster ${id} to the server's image sources?`,
      alwaysAsks: true,
    }, options);
    if (isApplied) console.log(`cluster ${id} moves to the server's image sources`);
  });
}
