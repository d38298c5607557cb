// SPDX-License-Identifier: AGPL-3.0-or-later

import { listResources, putResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
} from "../../resources/maintenance/cluster_maintenance.ts";
import { type Migration, rewrite } from "./migration.ts";

/** Moves the decisions on single rollouts out of the ClusterMaintenance, where 0.6.0 stored them. */
export const rolloutControls: Migration = {
  name: "decisions on rollouts",
  run: async (state) => {
    for (const { metadata: { id }, spec } of listResources(state, ClusterMaintenance)) {
      const { rollouts } = spec;
      if (rollouts.length === 0) continue;
      await putResource(state, ClusterRolloutControl, { id, spec: { rollouts } });
    }
    return await rewrite(
      state,
      ClusterMaintenance,
      ({ spec }) => spec.rollouts.length > 0 ? { spec: { ...spec, rollouts: [] } } : undefined,
    );
  },
};
