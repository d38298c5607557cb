// SPDX-License-Identifier: AGPL-3.0-or-later

/** Indexes the machines and waits that may be problems, so that no answer scans the fleet. @module */

import { refOf, type Resource } from "../../../lib/cosi/resource.ts";
import { decoded, selectionOf, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { ControllerWait, LABEL_OPEN_WAIT } from "../../../resources/system/controller_wait.ts";
import type { Row } from "./row.ts";

/** These waits are normal while a control plane starts, and otherwise mean an outage. */
export const API_WAITS: ReadonlySet<string> = new Set([
  ClusterReason.KubernetesAPINotReady.code,
  ClusterReason.ControlPlaneDisconnected.code,
]);

/** The index. The machine table passes it each change. */
export class Suspects {
  /** The UUIDs of the machines that require action or are down. */
  readonly machines = new Set<string>();
  /** By ID, the waits that are not normal progress. */
  readonly waits = new Map<string, Resource<typeof ControllerWait>>();

  updateRow(id: string, row: Row | undefined): void {
    if (row?.state === MachineState.NEEDS_YOU || row?.isDown) this.machines.add(id);
    else this.machines.delete(id);
  }

  loadWaits(state: StateView): void {
    const open = state.snapshot(ControllerWait, selectionOf({ [LABEL_OPEN_WAIT]: "" }));
    for (const { metadata } of open) this.updateWait(state, metadata.id);
  }

  /** Returns whether the index may have changed. */
  updateWait(state: StateView, id: string): boolean {
    const raw = state.peek(refOf(ControllerWait, id));
    const wait = raw && LABEL_OPEN_WAIT in raw.metadata.labels && decoded(ControllerWait, raw);
    if (!wait || wait.spec.severity === "progress" && !API_WAITS.has(wait.spec.code)) {
      return this.waits.delete(id);
    }
    this.waits.set(id, wait);
    return true;
  }
}
