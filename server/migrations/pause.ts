// SPDX-License-Identifier: AGPL-3.0-or-later

/** Holds a cluster whose stored change a user must look at after the upgrade. @module */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { peekResource, putResource } from "../../lib/cosi/typed.ts";
import { ClusterMaintenance } from "../../resources/maintenance/cluster_maintenance.ts";

/**
 * Pauses a cluster. A pause that has no end and no exceptions stays as it is.
 *
 * @param reason At most 200 characters.
 */
export async function pauseCluster(state: StateCore, id: string, reason: string): Promise<void> {
  const stored = peekResource(state, ClusterMaintenance, id);
  const { pause, $typeName: _, ...others } = stored?.spec ?? {};
  if (pause && !pause.until && !pause.isAutomatic && pause.except.length === 0) return;
  const { labels = {}, annotations = {} } = stored?.metadata ?? {};
  const spec = { ...others, pause: { reason } };
  await putResource(state, ClusterMaintenance, { id, labels, annotations, spec });
}
