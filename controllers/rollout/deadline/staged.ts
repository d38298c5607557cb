// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the staged upgrades that wait for a cluster. @module */

import { every, type Input, type Mapped, unread } from "../../../lib/cosi/inputs.ts";
import { listResources, type StateView } from "../../../lib/cosi/typed.ts";
import { hasTurn, listAwaited } from "../../../resources/staged_upgrades/awaited.ts";
import { StagedUpgrade } from "../../../resources/staged_upgrades/staged_upgrade.ts";
import type { StagedCluster } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";

const partsOf: Mapped["partsOf"] = (raw) => {
  const spec = raw?.decode(StagedUpgrade.schema);
  return { own: spec ? listAwaited(spec).map((each) => [each.name, hasTurn(each, spec)]) : [] };
};

/** Wakes a cluster when a staged upgrade begins or ceases to wait for it, or to work on it. */
export const WAVES: Input<typeof StagedUpgrade, undefined, unknown> = unread({
  mapped: every(StagedUpgrade).mapped.map((each) => ({ ...each, partsOf })),
});

/** The place of a cluster in a staged upgrade that cannot go on without it. */
export interface Stage {
  readonly upgrade: string;
  readonly entry: StagedCluster;
  readonly hasTurn: boolean;
}

/** An urgent patch may pass an upgrade of versions, so a cluster can have two. */
export function listStages(state: StateView, cluster: string): Stage[] {
  return listResources(state, StagedUpgrade).flatMap(({ metadata, spec }) =>
    listAwaited(spec).filter(({ name }) => name === cluster)
      .map((entry) => ({ upgrade: metadata.id, entry, hasTurn: hasTurn(entry, spec) }))
  );
}
