// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the clusters that were in the middle of a staged upgrade when it was paused, or failed
 * elsewhere. Their machines watch this resource, because the upgrade's status changes too often.
 *
 * @module
 */

import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { one, quiet } from "../../../lib/cosi/inputs.ts";
import {
  StagedCluster_State as State,
  type StagedStopSpec_Change,
  type StagedUpgradeSpec,
  StagedUpgradeSpec_Phase as Phase,
  StagedUpgradeStep_Kind as Kind,
  type StagedWritesSpec,
} from "../../../proto/gen/batuta/staged_upgrade_pb.ts";
import {
  isInterrupted,
  StagedStop,
  StagedUpgrade,
} from "../../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedUpgradeConfig } from "../../../resources/staged_upgrades/staged_upgrade_config.ts";
import { writesByCluster } from "./writes.ts";
import { clustersIn } from "../../../resources/staged_upgrades/summary.ts";
import { StagedWrites } from "../../../resources/staged_upgrades/staged_writes.ts";
import { LABEL_MACHINE_SET } from "../../../resources/labels.ts";

export function stagedStopController(): Controller {
  return defineController({
    name: "upgrade.StagedStopController",
    primary: StagedUpgradeConfig,
    inputs: {
      status: one(StagedUpgrade),
      writes: one(StagedWrites),
      current: quiet(one(StagedStop)),
    },
    output: StagedStop,
    keepsPrimary: false,
    isEager: true,
    plan: (_config, { status, writes, current }) => {
      const changes = status ? listStoppedChanges(status.spec, writes?.spec) : {};
      const clusters = Object.keys(changes);
      // A stop of 0.5.0 holds whole machines, and a server upgrade alone must release none.
      for (const name of current?.spec.clusters ?? []) {
        if (current?.spec.changes[name] === undefined) delete changes[name];
      }
      const isPaused = status?.spec.phase === Phase.PAUSED;
      const pause = isPaused ? status.spec.pause : undefined;
      return clusters.length > 0
        ? { kind: "write", spec: { clusters, changes, isPaused, ...pause && { pause } } }
        : { kind: "destroy", reason: "the staged upgrade holds no rollout" };
    },
  });
}

type Change = Partial<Omit<StagedStopSpec_Change, "$typeName" | "$unknown">>;

function listStoppedChanges(
  spec: StagedUpgradeSpec,
  stored: StagedWritesSpec | undefined,
): Record<string, Change> {
  if (spec.phase !== Phase.PAUSED && spec.phase !== Phase.FAILED) return {};
  const { change } = spec.settings ?? {};
  const writes = writesByCluster(change, stored);
  const changes: Record<string, Change> = {};
  for (const cluster of clustersIn(spec, State.UPGRADING)) {
    const { name, writtenMs } = cluster;
    // Only a user stops the fix of an earlier failure.
    if (spec.phase === Phase.FAILED && change?.repairs.includes(name)) continue;
    const step = cluster.steps[cluster.step];
    if (change !== undefined && isInterrupted(cluster)) {
      const { id = "", before, after = before } = writes.get(name)?.write ?? {};
      const machineSet = after?.labels[LABEL_MACHINE_SET] ?? "";
      changes[name] = { writtenMs, machineSet, patch: change.patch === "" ? "" : id };
    } else if (step?.kind === Kind.VERSIONS && cluster.stepStartedMs > 0) {
      const { talosVersion, kubernetesVersion } = step;
      changes[name] = { talosVersion, kubernetesVersion };
    }
  }
  return changes;
}
