// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Follows the lab's machines and clusters over the API, as any client would.
 *
 * @module
 */

import type { LiveView } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../proto/gen/talos/machine_pb.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../resources/cluster/cluster_statuses.ts";
import { MachineStatus, MachineStatusSnapshot } from "../../resources/machine/machine.ts";
import type { LabStatus } from "./status.ts";
import { followTypes } from "../ctl/live_view.ts";
import { wordsOf } from "../../lib/base/words.ts";

/** Watches until the signal aborts and calls back with the whole status after each change. */
export async function watchLab(
  state: State,
  changed: (status: LabStatus) => void,
  signal: AbortSignal,
): Promise<void> {
  const tell = (view: LiveView): void => {
    const snapshots = view(MachineStatusSnapshot);
    changed({
      machines: [...view(MachineStatus)].sort(byId).map(([id, { spec }]) => ({
        id,
        hostname: spec.network?.hostname ?? "",
        isConnected: spec.connected,
        stage: knownWords(
          Stage[snapshots.get(id)?.spec.machineStatus?.stage ?? Stage.UNKNOWN] ?? "",
        ),
        cluster: spec.cluster,
        isFree: spec.maintenance,
        error: view(ClusterMachineStatus).get(id)?.spec.lastConfigError || spec.lastError,
      })),
      clusters: [...view(ClusterStatus)].sort(byId).map(([id, { spec }]) => ({
        id,
        phase: knownWords(Phase[spec.phase] ?? ""),
        isReady: spec.ready,
        healthy: spec.machines?.healthy ?? 0,
        total: spec.machines?.total ?? 0,
      })),
    });
  };
  const types = [MachineStatus, MachineStatusSnapshot, ClusterMachineStatus, ClusterStatus];
  await followTypes(state, types.map((type) => [type]), tell, signal);
}

function byId([a]: readonly [string, unknown], [b]: readonly [string, unknown]): number {
  return a < b ? -1 : 1;
}

function knownWords(name: string): string {
  return name === "UNKNOWN" ? "" : wordsOf(name);
}
