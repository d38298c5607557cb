// SPDX-License-Identifier: AGPL-3.0-or-later

/** Runs the controllers of staged upgrades, whose writes pass the real checks. @module */

import { type Clock, systemClock } from "../../../lib/base/clock.ts";
import type { ChangePort } from "../../../controllers/shared/change_port.ts";
import {
  type ManifestPorts,
  stagedManifestsController,
} from "../../../controllers/fleet/staged_upgrades/manifests.ts";
import { stagedUpgradeController } from "../../../controllers/fleet/staged_upgrades/staged_upgrade.ts";
import { stagedStopController } from "../../../controllers/fleet/staged_upgrades/stop.ts";
import type { Controller } from "../../../lib/cosi/controller.ts";
import { startRuntime } from "../../../lib/cosi/engine/runtime.ts";
import type { StateCore } from "../../../lib/cosi/state/core.ts";
import { untilIdle } from "../../../lib/cosi/testing_until.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { STAGED_UPGRADE_TYPES } from "../../../resources/staged_upgrades/catalogue.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { createDecompressor } from "../../api/compression/dictionary.ts";
import { HEALTHY_KUBERNETES } from "../../../controllers/safety/evidence/testing.ts";
import { createPolicy } from "../../api/policy.ts";
import { type ChangeSetOptions, createChangeSets } from "../../changes/change_sets.ts";
import { createChangePort } from "../../changes/port.ts";

interface Options {
  readonly state: StateCore;
  readonly authorizer: Authorizer;
  readonly clock: Clock;
  /** The clock of the engine's polls and retries. */
  readonly timers?: Clock;
  /** Stands for the calls of a manifest step to its cluster. */
  readonly syncManifests: Parameters<typeof stagedManifestsController>[1];
  /** Stands for the generator of machine configurations. */
  readonly isGenerated?: (cluster: string) => boolean;
  readonly changes?: ChangePort;
  /** Further controllers that write through the same port. */
  readonly others?: ((changes: ChangePort) => Controller[]) | undefined;
}

/** Creates the port through which staged upgrades plan and write. */
export function createTestPort(
  { state, authorizer, clock }: Pick<Options, "state" | "authorizer" | "clock">,
): ChangePort {
  const parts = { state, authorizer, types: CATALOGUE, decompressor: createDecompressor() };
  // The clusters have no machine configurations, so a plan needs no other option.
  const options = { ...parts, policy: createPolicy(parts), clock } as ChangeSetOptions;
  return createChangePort(authorizer, createChangeSets(options));
}

/** Starts the controllers. */
export function startStagedUpgrades(options: Options) {
  const { state, clock, timers = systemClock, syncManifests, others, isGenerated } = options;
  const changes = options.changes ?? createTestPort(options);
  const ports = { clock, changes, kubernetes: HEALTHY_KUBERNETES, gitSources: { requests: {} } };
  const controllers = [
    stagedUpgradeController(
      { ...ports, patchText: ({ spec }) => spec.data },
      isGenerated && ((cluster) => Promise.resolve(isGenerated(cluster))),
    ),
    stagedStopController(),
    stagedManifestsController({ clock } as ManifestPorts, syncManifests),
    ...others?.(changes) ?? [],
  ];
  const runtime = startRuntime({
    state,
    controllers,
    clock: timers,
    destroys: [StagedUpgradeConfig],
  });
  const versions = (): string =>
    STAGED_UPGRADE_TYPES.flatMap((type) => state.snapshot(type)).map(({ metadata }) =>
      metadata.version
    ).join();
  return {
    stop: runtime.stop,
    /** Reconciles until nothing changes. */
    settle: async (): Promise<void> => {
      await runtime.ready;
      // A write that has met a new finalizer is repeated only by the second round.
      for (let quiet = 0; quiet < 2;) {
        const before = versions();
        await runtime.resync();
        await untilIdle(runtime);
        quiet = versions() === before ? quiet + 1 : 0;
      }
    },
  };
}
