// SPDX-License-Identifier: AGPL-3.0-or-later

/** The step that a user takes before deleting a cluster. @module */

import type { State } from "../../lib/cosi/state/state.ts";
import { findResource, putResource } from "../../lib/cosi/typed.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../resources/cluster/settings.ts";

/** Turns off the deletion protection of a cluster, unless the cluster is gone or being deleted. */
export async function unprotect(state: State, id: string): Promise<void> {
  const stored = await findResource(state, Cluster, id);
  if (stored?.metadata.phase !== "running") return;
  const { spec, metadata: { labels, annotations } } = stored;
  await putResource(state, Cluster, {
    id,
    spec,
    labels,
    annotations: { ...annotations, [SETTINGS.deletionProtection.key]: "false" },
  });
}
