// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recreates the upgrade record of a machine whose removal a restore has canceled. The removal has
 * deleted it, and a configured machine without one counts as adopted, so it would keep its image.
 *
 * @module
 */

import type { StateCore } from "../../lib/cosi/state/core.ts";
import { listResources, peekResource, putResource } from "../../lib/cosi/typed.ts";
import { isLowerVersion } from "../../lib/lang/version.ts";
import { RolloutChange_Kind as Kind } from "../../proto/gen/batuta/rollout_record_pb.ts";
import { Cluster } from "../../resources/cluster/cluster.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { ClusterMachineConfigStatus } from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import {
  MACHINE_UPGRADE_CONTROLLER,
  MachineUpgrade,
} from "../../resources/machine/machine_upgrade.ts";
import { Rollout } from "../../resources/rollout/rollout.ts";
import { talosOf } from "../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../resources/talos/talos_version.ts";

/** Records the machine's image, if a user has upgraded its cluster to a newer version. */
export async function recordMissedUpgrade(state: StateCore, id: string): Promise<void> {
  const labels = peekResource(state, ClusterMachine, id)?.metadata.labels;
  const status = peekResource(state, ClusterMachineConfigStatus, id)?.spec;
  if (!labels || !status || peekResource(state, MachineUpgrade, id) !== undefined) return;
  const cluster = labels[LABEL_CLUSTER] ?? "";
  const desired = peekResource(state, Cluster, cluster)?.spec.talosVersion ?? "";
  const wasRequested = listResources(state, Rollout, { [LABEL_CLUSTER]: cluster }).some((
    { spec: { change } },
  ) => change?.kind === Kind.TALOS && change.revision === desired);
  const offer = peekResource(state, OfferedTalosVersion, desired);
  const running = status.talosVersion.replace(/^v/, "");
  if (!wasRequested || !isLowerVersion(running, offer ? talosOf(offer) : desired)) return;
  const installed = { version: running, talos: running, schematic: status.schematicId };
  const spec = { adopted: true, installed };
  await putResource(state, MachineUpgrade, { id, labels, spec }, MACHINE_UPGRADE_CONTROLLER);
}
