// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the waiting changes for which canary reboots would reboot a machine. @module */

import { fromBinary } from "@bufbuild/protobuf";
import { hashConfig } from "../../controllers/config/config_hash.ts";
import { writesByCluster } from "../../controllers/fleet/staged_upgrades/writes.ts";
import { findDeferred, isDispensable } from "../../controllers/safety/probes/deferred.ts";
import type { Metadata } from "../../lib/cosi/resource.ts";
import { listResources, peekResource, type StateView } from "../../lib/cosi/typed.ts";
import { StagedCluster_State as State } from "../../proto/gen/batuta/staged_upgrade_pb.ts";
import { ClusterMachine, ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ConfigPatch } from "../../resources/config/config_patch.ts";
import {
  ClusterMachineConfig,
  ClusterMachineConfigStatus,
} from "../../resources/config/machine_config.ts";
import { LABEL_CLUSTER, LABEL_CONTROL_PLANE_ROLE } from "../../resources/labels.ts";
import { MachineStatus } from "../../resources/machine/machine.ts";
import { hasEnded, StagedUpgrade } from "../../resources/staged_upgrades/staged_upgrade.ts";
import { StagedWrites } from "../../resources/staged_upgrades/staged_writes.ts";
import { needsCanaryReboot, readSettings } from "../../talos/config/effects/settings.ts";

function wouldReboot(state: StateView, { id, labels }: Metadata): boolean {
  const applied = peekResource(state, ClusterMachineConfigStatus, id);
  const data = peekResource(state, ClusterMachineConfig, id)?.spec.data;
  const running = applied?.spec.clusterMachineConfigSha256;
  if (!running || !data?.length || hashConfig(data, applied.spec) === running) return false;
  const deferred = findDeferred(data, applied);
  const talosVersion = peekResource(state, MachineStatus, id)?.spec.talosVersion ?? "";
  if (!deferred.some((change) => needsCanaryReboot(change, talosVersion))) return false;
  const controlPlanes = listResources(state, ClusterMachineStatus, {
    [LABEL_CLUSTER]: labels[LABEL_CLUSTER] ?? "",
    [LABEL_CONTROL_PLANE_ROLE]: "",
  });
  return isDispensable(LABEL_CONTROL_PLANE_ROLE in labels, controlPlanes);
}

/** The clusters in which a machine waits for such a change. */
export function listClustersToReboot(state: StateView): string[] {
  const clusters = state.snapshot(ClusterMachine)
    .filter(({ metadata }) => metadata.phase === "running" && wouldReboot(state, metadata))
    .flatMap(({ metadata }) => metadata.labels[LABEL_CLUSTER] ?? []);
  return [...new Set(clusters)].sort();
}

/** A patch whose settings cannot be read on their own may have any. */
function mayReboot(spec: Uint8Array): boolean {
  const settings = [...readSettings(fromBinary(ConfigPatch.schema, spec).data).values()];
  return settings.length === 0 || settings.some(({ effect }) => effect.canaryReboot);
}

/**
 * The staged upgrades that may still write such a change to a cluster. What site settings and git
 * sources change is known only at each cluster's turn.
 */
export function listStagedToReboot(state: StateView): string[] {
  return listResources(state, StagedUpgrade).filter(({ metadata, spec }) => {
    const change = spec.settings?.change;
    if (change === undefined || hasEnded(spec)) return false;
    const writes = writesByCluster(change, peekResource(state, StagedWrites, metadata.id)?.spec);
    return spec.clusters.some(({ name, state, writtenMs }) => {
      if (writtenMs > 0 || state === State.SKIPPED || state === State.UPGRADED) return false;
      const staged = writes.get(name);
      if (staged?.type !== ConfigPatch) return true;
      const { specs, write: { before, after, reboots } } = staged;
      return !reboots &&
        [before, after].some((each) => each && mayReboot(specs[each.spec] ?? new Uint8Array()));
    });
  }).map(({ metadata }) => metadata.id);
}
