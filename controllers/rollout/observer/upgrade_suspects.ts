// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Names a finished upgrade as the suspect for an application or a health check that has begun to
 * fail. The report is only a wait: it is not stored with the watch, so nothing can act on it.
 *
 * @module
 */

import type { Write } from "../../../lib/cosi/plan.ts";
import { instantMs, refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { MachineObservationSpec_Phase as Phase } from "../../../proto/gen/batuta/observation_pb.ts";
import { RolloutChange_Kind as Kind } from "../../../proto/gen/batuta/rollout_record_pb.ts";
import type { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import type { MachineObservation } from "../../../resources/config/machine_observation.ts";
import type { RolloutWatch } from "../../../resources/config/rollout_watch.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { keyOfChange, lastRollouts } from "../../../resources/rollout/machine_rollouts.ts";
import { type MachineRolloutStatus, Rollout } from "../../../resources/rollout/rollout.ts";
import { describeRollout } from "../../shared/recorded_rollouts.ts";
import { WATCH_MS } from "./phases.ts";
import { isOwnFault } from "./own_faults.ts";

/** The wait that names the upgrade. */
export type UpgradeReport = Pick<Write<typeof RolloutWatch>, "waiting" | "blockers">;

/** The resources of one cluster. */
export interface UpgradeFacts {
  /** The observations that have a failure of a workload. */
  readonly failed: readonly Resource<typeof MachineObservation>[];
  readonly records: readonly Resource<typeof MachineRolloutStatus>[];
  readonly rollouts: readonly Resource<typeof Rollout>[];
  readonly members: readonly Resource<typeof ClusterMachineStatus>[];
  /** A machine is being drained or rebooted. */
  readonly isDisrupted: boolean;
}

const UPGRADES: readonly (Kind | undefined)[] = [Kind.TALOS, Kind.IMAGE, Kind.KUBERNETES];

/** Whether an application or a health check fails on a machine that has passed its change. */
export function hasWorkloadFailure({ spec }: Resource<typeof MachineObservation>): boolean {
  return spec.phase === Phase.PASSED && spec.failure !== undefined && spec.fault !== "" &&
    !isOwnFault(spec.fault);
}

/** Absent if the last rollout is no finished upgrade, or a drain or a lost machine explains the failure. */
export function findUpgradeReport(facts: UpgradeFacts): UpgradeReport | undefined {
  const { failed, records, rollouts, members, isDisrupted } = facts;
  const upgrades = rollouts.filter(({ spec }) => UPGRADES.includes(spec.change?.kind))
    .toSorted((a, b) => instantMs(b.spec.started) - instantMs(a.spec.started));
  for (const { metadata, spec: stored } of upgrades) {
    const { change, started, ended } = stored;
    const hasLostMachine = members.some(({ spec }) =>
      instantMs(spec.silentSince) > instantMs(started)
    );
    if (change === undefined || ended === undefined || isDisrupted || hasLostMachine) return;
    const observation = failed.find(({ metadata: { id }, spec }) =>
      instantMs(spec.failure?.detected) <= instantMs(ended) + WATCH_MS &&
      lastRollouts(records.find((each) => each.metadata.id === id)?.spec)
        .includes(keyOfChange(change))
    );
    if (observation === undefined) continue;
    const { summary = "", detected } = observation.spec.failure ?? {};
    const { id } = observation.metadata;
    const reason = RolloutReason.UpgradeSuspected(id, describeRollout({ change, stored }), summary);
    return {
      waiting: { ...reason, sinceMs: instantMs(detected) },
      blockers: [refOf(Rollout, metadata.id)],
    };
  }
}
