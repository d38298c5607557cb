// SPDX-License-Identifier: AGPL-3.0-or-later

/** Deletes a cluster whose machines must keep running. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { retryOnConflict } from "../../../lib/base/retry.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, replaceResource } from "../../../lib/cosi/typed.ts";
import { isDetaching } from "../../../resources/cluster/adoption.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";

/**
 * Starts the deletion of a cluster that is being imported or detached. It updates the phase, because
 * a teardown has no version check: after a concurrent unlock, it would reset the machines.
 *
 * @throws CodedError `failedPrecondition` if the cluster was unlocked.
 */
export function tearDownWithoutReset(state: State, id: string): Promise<void> {
  return retryOnConflict(async () => {
    const stored = await findResource(state, Cluster, id);
    if (stored?.metadata.phase !== "running") return;
    if (!isDetaching(stored.metadata)) {
      throw new CodedError(
        "failedPrecondition",
        `Cannot remove cluster "${id}": it was unlocked in the meantime, so removing it would reset its machines`,
      );
    }
    const { spec, metadata } = stored;
    const marked = { ...stored, metadata: { ...metadata, phase: "tearingDown" as const } };
    await replaceResource(state, Cluster, marked, { spec });
  });
}
