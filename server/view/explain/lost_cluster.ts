// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds a cluster with which the server has lost all contact. @module */

import { codesOf } from "../../../lib/base/reason.ts";
import { BOOT_TIMEOUT_MS } from "../../../resources/machine/machine_state.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { refOf } from "../../../lib/cosi/resource.ts";
import { peekResource, selectionOf } from "../../../lib/cosi/typed.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import { ANNOTATION_WAS_READY, LABEL_CLUSTER, LABEL_CONNECTED } from "../../../resources/labels.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import { ServerReason } from "../../../resources/reasons/server.ts";
import { findQuorumLoss } from "../fleet/quorum.ts";
import { isConnected, type Row } from "../fleet/row.ts";
import type { Finding } from "./explanation.ts";
import type { FindingReader } from "./findings.ts";

/** The causes of a disconnected machine that do not say why it is silent. */
const UNEXPLAINED = codesOf(
  MachineReason.MachineDisconnected,
  RolloutReason.PatchRolledBack,
  RolloutReason.RollbackProposed,
);

/** The finding for a cluster without any connected machine. No controller waits for that. */
export function findingOfLostCluster(reader: FindingReader, cluster: string): Finding | undefined {
  const status = reader.peek(refOf(ClusterStatus, cluster))?.metadata;
  if (status === undefined || !(ANNOTATION_WAS_READY in status.annotations)) return undefined;
  if (reader.peek(refOf(Cluster, cluster))?.metadata.phase !== "running") return undefined;
  const members = reader.snapshot(ClusterMachineStatus, selectionOf({ [LABEL_CLUSTER]: cluster }));
  if (members.some(({ metadata }) => LABEL_CONNECTED in metadata.labels)) return undefined;
  const rows = members.flatMap(({ metadata }) => reader.findMachine(metadata.id) ?? []);
  const silent = rows.filter(({ cause }) => UNEXPLAINED.has(cause?.code ?? ""));
  if (silent.length === 0 || rows.some(isConnected)) return undefined;
  // A worker that has long been dead does not make the reboot of the only control plane a loss.
  const planes = rows.filter(({ flags }) => flags & MachineFlag.CONTROL_PLANE);
  if (planes.every((plane) => mayBeRebooting(reader, plane))) return undefined;
  if (findQuorumLoss(reader, cluster) !== undefined) return undefined;
  const reason = ServerReason.ClusterUnreachable();
  return {
    reason,
    general: reason.message,
    cluster,
    named: silent,
    sinceMs: silent.reduce((ms, { sinceMs }) => Math.max(ms, sinceMs), 0),
  };
}

/** The event that announces a reboot can be lost, but the server knows which machines it changes. */
function mayBeRebooting(reader: FindingReader, { id, set, state, sinceMs }: Row): boolean {
  const slots = peekResource(reader, MachineSetSlots, set)?.spec.slots ?? [];
  return state === MachineState.CHANGING ||
    slots.some(({ machine }) => machine === id) && reader.nowMs - sinceMs < BOOT_TIMEOUT_MS;
}
