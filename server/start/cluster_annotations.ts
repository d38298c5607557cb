// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lets a controller add annotations to a Cluster, which users own. @module */

import type { Resource } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { replaceResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";

/** Fails with a version conflict if the Cluster has changed since it was read. */
export async function annotateCluster(
  state: State,
  cluster: Resource<typeof Cluster>,
  added: Readonly<Record<string, string>>,
): Promise<void> {
  const annotations = { ...cluster.metadata.annotations, ...added };
  await replaceResource(state, Cluster, cluster, { spec: cluster.spec, annotations });
}
