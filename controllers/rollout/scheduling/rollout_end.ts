// SPDX-License-Identifier: AGPL-3.0-or-later

/** Decides how long a set without requests remembers its changed machines. @module */

import { listLocked, type SlotInputs, type SlotReader } from "./slot_inputs.ts";
import { type SlotFacts } from "./slot_queue.ts";
import { LOST_MS } from "../../safety/timers.ts";
import { instantMs } from "../../../lib/cosi/resource.ts";
import { MachineUpgradeSpec_Standing as UpgradeState } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { staysInCluster } from "../../../resources/cluster/member_state.ts";
import { isKubernetesUpgrading } from "../../../resources/kubernetes/upgrade.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { isPending, MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { queuedRollouts } from "../../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../../resources/rollout/rollout.ts";

/** Adds whether their rollout goes on. */
export async function withRolloutEnd(
  facts: SlotFacts,
  inputs: SlotInputs,
  reader: SlotReader,
): Promise<SlotFacts> {
  const isClusterUpgrading = await hasUnfinishedUpgrade(facts, inputs, reader);
  return { ...facts, isOngoing: await isOngoing(facts, inputs, reader), isClusterUpgrading };
}

/**
 * Whether the rollout continues although no machine requests a slot. Upgrades request one slot at a
 * time, and right after a server restart no machine requests one.
 */
async function isOngoing(
  { current: { changed = [] }, nowMs }: SlotFacts,
  members: SlotInputs,
  reader: SlotReader,
): Promise<boolean> {
  if (changed.length === 0) return false;
  const rollout = members.kubernetesRollout?.spec;
  // A rollback must not be stopped by the machines that it is meant to fix.
  if (rollout?.isReverting) return false;
  if (isKubernetesUpgrading(rollout)) return true;
  if (members.upgrades.some(({ spec }) => spec.standing === UpgradeState.DUE)) return true;
  const settled = new Set([...listLocked(members), ...changed.map(({ machine }) => machine)]);
  for (const { metadata: { id }, spec } of members.summaries.filter(staysInCluster)) {
    const isLost = spec.silentSince !== undefined && nowMs - instantMs(spec.silentSince) >= LOST_MS;
    if (settled.has(id) || isLost || spec.lastConfigError !== "") continue;
    // A machine that has just joined has no record.
    const records = (await reader.find(MachineRolloutStatus, id))?.spec;
    const isQueued = records ? queuedRollouts(records, "config").length > 0 : !spec.configUpToDate;
    if (isQueued) return true;
  }
  return false;
}

/**
 * Whether the upgraded machines of this set are still needed for a recheck. No machine is due while an
 * upgrade has failed, right after its version has changed, and right after a server restart.
 */
async function hasUnfinishedUpgrade(
  { current: { changed = [] }, nowMs }: SlotFacts,
  { cluster }: SlotInputs,
  reader: SlotReader,
): Promise<boolean> {
  if (cluster === undefined || !changed.some(({ purpose }) => purpose === "upgrade")) return false;
  const labels = { [LABEL_CLUSTER]: cluster.metadata.id };
  return (await reader.list(MachineUpgrade, { labels })).some(({ spec }) =>
    isPending(spec, cluster.spec.talosVersion) &&
    (spec.standing !== UpgradeState.AWAY || nowMs - instantMs(spec.since) < LOST_MS)
  );
}
