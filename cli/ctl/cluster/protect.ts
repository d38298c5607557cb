// SPDX-License-Identifier: AGPL-3.0-or-later

/** `batuta ctl cluster protect` and `unprotect`. @module */

import { retryOnConflict } from "../../../lib/base/retry.ts";
import { draftOf, replaceResource } from "../../../lib/cosi/typed.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { SETTINGS } from "../../../resources/cluster/settings.ts";
import { type ConnectOptions, withState } from "../connect.ts";
import { applyChange, warnOfOwners } from "../plan/change_set.ts";
import { getCluster, readCluster } from "./list.ts";

/** Turns the deletion protection of a cluster on or off. */
export async function runClusterProtect(
  name: string,
  isProtected: boolean,
  options: ConnectOptions,
): Promise<void> {
  await withState(options, async (state, channel) => {
    const id = await getCluster(state, name);
    await retryOnConflict(async () => {
      const stored = await readCluster(state, id);
      const { metadata, spec } = stored;
      const value = String(isProtected);
      if (metadata.annotations[SETTINGS.deletionProtection.key] === value) return;
      const annotations = { ...metadata.annotations, [SETTINGS.deletionProtection.key]: value };
      await warnOfOwners(channel, [applyChange(draftOf(Cluster, metadata, { spec, annotations }))]);
      await replaceResource(state, Cluster, stored, { spec, annotations });
    });
    console.log(`deletion protection of cluster ${id} is ${isProtected ? "on" : "off"}`);
  });
}
