// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the clusters that the present waves of staged upgrades wait for. @module */

import { every, type Input, type Mapped, unread } from "../../../lib/cosi/inputs.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import {
  StagedCluster_State as State,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";

function listAwaited(spec: StagedUpgradeSpec | undefined): string[] {
  if (spec?.phase !== Phase.RUNNING) return [];
  return spec.clusters.filter(({ state, wave }) =>
    (state === State.PENDING || state === State.UPGRADING) && spec.waves[wave]?.startedMs
  ).map(({ name }) => name);
}

const partsOf: Mapped["partsOf"] = (raw) => ({
  own: listAwaited(raw?.decode(StagedUpgrade.schema)).map((name) => [name, true] as const),
});

/** Wakes a cluster when a wave begins or ceases to wait for it. */
export const WAVES: Input<typeof StagedUpgrade, undefined, unknown> = unread({
  mapped: every(StagedUpgrade).mapped.map((each) => ({ ...each, partsOf })),
});

/** Whether a wave that has started cannot finish without this cluster. */
export function isAwaitedByWave(state: StateView, cluster: string): boolean {
  return listResources(state, StagedUpgrade).some(({ spec }) =>
    listAwaited(spec).includes(cluster)
  );
}
