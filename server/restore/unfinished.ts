// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds the operations that were unfinished in a backup. A user may have undone or paused them since,
 * which leaves no trace on the machines, so they wait until a user resumes the cluster.
 *
 * @module
 */

import { peekControls } from "../../controllers/shared/holds.ts";
import {
  describeRollout,
  kindOfChange,
  readRollouts,
  type RecordedRollout,
} from "../../controllers/shared/recorded_rollouts.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { DisruptionPurpose as Purpose } from "../../proto/gen/batuta/disruption_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { MachinePendingUpdate } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { MachineUpgrade } from "../../resources/machine/machine_upgrade.ts";
import { DisruptionRequest } from "../../resources/maintenance/disruption.ts";
import { isRolledBack } from "../../resources/rollout/machine_rollouts.ts";
import { MachineRolloutStatus } from "../../resources/rollout/rollout.ts";
import { ClusterSecretsRotationStatus } from "../../resources/rotation/rotation.ts";
import type { Difference } from "./newer_versions.ts";

const UNKNOWN = "was unfinished in the backup, and may have been undone or paused since";

/** One difference for each operation that would go on by itself. */
export function findUnfinished(state: StateView, cluster: string): Difference[] {
  const open = readRollouts(state, cluster).filter(({ isOpen }) => isOpen);
  const recorded = open.filter((each) => !staysHeld(state, cluster, each)).map((each) =>
    `${describeRollout(each)} ${UNKNOWN}`
  );
  const kinds = new Set<string>(open.map(({ change }) => kindOfChange(change)));
  const unrecorded = Object.entries(findRequested(state, cluster))
    .flatMap(([kind, name]) => name && !kinds.has(kind) ? `${name} ${UNKNOWN}` : []);
  return [...recorded, ...unrecorded].map((text) => ({
    text: `${text}: undo or pause it again, or else it goes on after the resume`,
  }));
}

/** Whether the backup itself makes the rollout wait for a user. */
function staysHeld(state: StateView, cluster: string, rollout: RecordedRollout): boolean {
  const control = peekControls(state, cluster).find((each) => each.rollout === rollout.stored?.id);
  return control?.pause !== undefined && control.pause.until === undefined ||
    kindOfChange(rollout.change) === "config" && rollout.records.values().some(isRolledBack);
}

/** By kind, the operations that may have no rollout yet, or are from a release that stored none. */
function findRequested(state: StateView, cluster: string): Record<string, string | false> {
  const labels = { [LABEL_CLUSTER]: cluster };
  const machines = listResources(state, ClusterMachine, labels).map(({ metadata }) => metadata.id);
  const unrecorded = machines.filter((id) => !peekResource(state, MachineRolloutStatus, id));
  const version = peekResource(state, Cluster, cluster)?.spec.talosVersion;
  const wantsReboot = (id: string): boolean =>
    peekResource(state, DisruptionRequest, id)?.spec.purpose === Purpose.REBOOT;
  const wantsUpgrade = (id: string): boolean =>
    (peekResource(state, MachineUpgrade, id)?.spec.installed?.version ?? version) !== version;
  return {
    reboot: machines.some(wantsReboot) && "a requested reboot",
    talos: unrecorded.some(wantsUpgrade) && "a Talos upgrade",
    config: unrecorded.some((id) => peekResource(state, MachinePendingUpdate, id)) &&
      "a configuration change",
    rotation: isRotationRequested(state, cluster) && "a requested CA rotation",
  };
}

/** A rotation that waits to begin has a status, and no rollout. */
function isRotationRequested(state: StateView, cluster: string): boolean {
  return Boolean(peekResource(state, ClusterSecretsRotationStatus, cluster)?.spec.status);
}
