// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import {
  ClusterMaintenance,
  ClusterRolloutControl,
} from "../../resources/maintenance/cluster_maintenance.ts";
import { rolloutControls } from "./rollout_controls.ts";
import { migrateWithKills } from "./testing.ts";

Deno.test("the pause of a rollout moves with its author, and the cluster's settings stay", async () => {
  const state = await migrateWithKills(rolloutControls, async (state) => {
    const rollouts = [{ rollout: "a", pause: { author: "root" } }, { rollout: "b", now: true }];
    await putResource(state, ClusterMaintenance, { id: "c", spec: { rollouts, patchAttempt: 2 } });
    await putResource(state, ClusterMaintenance, { id: "other", spec: {} });
  });
  deepStrictEqual(
    listResources(state, ClusterRolloutControl).flatMap(({ metadata, spec }) =>
      spec.rollouts.map(({ rollout, pause, now }) => [metadata.id, rollout, pause?.author, now])
    ),
    [["c", "a", "root", false], ["c", "b", undefined, true]],
  );
  const { rollouts, patchAttempt } = peekResource(state, ClusterMaintenance, "c")?.spec ?? {};
  deepStrictEqual([rollouts, patchAttempt], [[], 2]);
});
