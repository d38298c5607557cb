// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl site`: shows and changes the site revisions of clusters. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { sh } from "../../../lib/base/shell.ts";
import type { Metadata } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { draftOf, findResource, findResources, newMetadata } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterConfigVersion } from "../../../resources/cluster/cluster_identity.ts";
import {
  ClusterSite,
  NO_REVISION,
  Site,
  SITE_ID,
  siteRevisionOf,
} from "../../../resources/site/site.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { printRows } from "../output/rows.ts";
import { applyChange } from "../plan/change_set.ts";
import { reviewAndApply } from "../plan/review.ts";
import { createClient } from "../../../lib/rpc/client.ts";
import { StagedUpgradeService } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { usageError } from "../../usage.ts";
import {
  type ChangeOptions,
  changeSettingsOf,
  startChange,
} from "../staged_upgrades/staged_change.ts";
import type { Format } from "../output/formats.ts";

async function currentRevision(state: State): Promise<string> {
  return (await findResource(state, Site, SITE_ID))?.spec.revision || NO_REVISION;
}

/** Lists each cluster with its revision and the current one. */
export function runStatus(options: ConnectOptions & { readonly output: Format }): Promise<void> {
  return withState(options, async (state) => {
    const [current, clusters, sites, versions] = await Promise.all([
      currentRevision(state),
      state.list(Cluster),
      findResources(state, ClusterSite),
      findResources(state, ClusterConfigVersion),
    ]);
    const rows = clusters.map(({ metadata: { id } }) => {
      const isOwn = ({ metadata }: { readonly metadata: Metadata }) => metadata.id === id;
      const revision = siteRevisionOf(sites.find(isOwn), versions.find(isOwn)) ?? NO_REVISION;
      return { cluster: id, revision, current, outdated: revision !== current };
    });
    const empty = `no clusters; the current site revision is ${current}`;
    printRows(rows, options.output, { key: "cluster", wide: [], empty });
  });
}

/** Moves clusters to a revision, after a preview: at once, or in stages. */
export function runApply(
  clusters: readonly string[],
  options: ChangeOptions & { readonly revision?: string; readonly selector?: string },
): Promise<void> {
  const { selector, canary, waves, soak, concurrency, approval, name } = options;
  const isStaged = [selector, canary, waves, soak, concurrency, approval, name]
    .some((value) => value !== undefined);
  if (clusters.length === 0 && selector === undefined) {
    throw usageError("Choose the clusters either with --selector or by their names");
  }
  return withState(options, async (state, channel) => {
    const revision = options.revision?.trim().toLowerCase() ?? await currentRevision(state);
    if (options.revision === undefined && revision === NO_REVISION) {
      throw new CodedError(
        "failedPrecondition",
        'The server has no site settings: add the section "site" to its configuration, and restart it',
      );
    }
    if (isStaged) {
      const settings = changeSettingsOf({ siteRevision: revision }, {
        ...options,
        cluster: clusters,
      });
      return await startChange(createClient(StagedUpgradeService, channel), { settings }, options);
    }
    const names = [...new Set(clusters)];
    const changes = names.map((name) =>
      applyChange(draftOf(ClusterSite, newMetadata(ClusterSite, name), { spec: { revision } }))
    );
    const question = `Apply site revision ${revision} to ${names.join(", ")}?`;
    if (!await reviewAndApply(channel, changes, { question, alwaysAsks: true }, options)) return;
    for (const name of names) {
      const command = sh`batuta ctl cluster status ${name}`;
      console.log(`cluster "${name}" uses site revision ${revision}; follow it with "${command}"`);
    }
  });
}
