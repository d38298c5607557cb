// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds machine names, the cluster and the start time to the reasons that a walk finds. @module */

import { timestampMs } from "@bufbuild/protobuf/wkt";
import { parseMachineId } from "../../../lib/base/ids.ts";
import { type Reason, subjectsOf } from "../../../lib/base/reason.ts";
import { sh, shellWord } from "../../../lib/base/shell.ts";
import type { ControllerWaitSpec } from "../../../proto/gen/batuta/engine_pb.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { generalMessage, withHostNames } from "../../../resources/machine/host_names.ts";
import { HEALTH_CONTROLLER, reasonOfWait } from "../../../resources/machine/machine_state.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { type FindMachine, isConnected, isControlPlaneChanging, type Row } from "../fleet/row.ts";
import type { ClusterOwner } from "../remedies/owner.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import type { Finding } from "./explanation.ts";
import { writtenMs } from "../../../lib/cosi/resource.ts";
import { peekResource, selectionOf, type StateView } from "../../../lib/cosi/typed.ts";
import { ClusterStatusSpec_Phase as Phase } from "../../../proto/gen/omni/specs_pb.ts";
import { EtcdRecoveryStatus, isRecovering } from "../../../resources/backup/etcd_recovery.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { ClusterStatus } from "../../../resources/cluster/cluster_statuses.ts";
import {
  LoadBalancerConfig,
  LoadBalancerStatus,
} from "../../../resources/cluster/cluster_endpoint.ts";
import {
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
} from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import {
  ClusterDisruptions,
  ClusterDrainStatus,
  DisruptionRequest,
} from "../../../resources/maintenance/disruption.ts";
import { DisruptionReason } from "../../../resources/reasons/disruption.ts";
import { listDrained } from "../../../resources/maintenance/drains.ts";
import { ClusterDnsStatus } from "../../../resources/risk/independence.ts";
import { API_WAITS } from "../fleet/suspects.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import { findingOfServerFault } from "./server_causes.ts";
import { RestoreCheck } from "../../../resources/backup/restore_check.ts";
import { BackupReason } from "../../../resources/reasons/backup.ts";
import { EtcdReason } from "../../../resources/reasons/etcd.ts";
import { findQuorumLoss, isPoweredOff } from "../fleet/quorum.ts";
import {
  describeOutOfService,
  outOfServiceOf,
} from "../../../resources/maintenance/out_of_service.ts";
import { REPLICA_START_MS } from "../../../controllers/safety/timers.ts";

/** What the finding of a wait depends on. */
export interface FindingReader extends StateView {
  readonly findMachine: FindMachine;
  readonly findOwner: (cluster: string) => ClusterOwner | undefined;
  readonly nowMs: number;
}

/** The API answers some seconds after its control plane is ready, and after a start of the server. */
const API_GRACE_MS = 15_000;

const CLUSTER_IN_COMMAND = /(?<="batuta(?: [a-z-]+){3} )CLUSTER\b/g;

/** The finding for a reason about the resource with this ID. */
export function findingOf(
  findMachine: FindMachine,
  id: string,
  reason: Reason,
): Finding {
  const machine = parseMachineId(id) === undefined ? undefined : findMachine(id);
  // A machine's status may quote a command, and does not know the name of its cluster.
  const named = (text: string): string =>
    withHostNames(text, (other) => findMachine(other)?.name)
      .replace(CLUSTER_IN_COMMAND, (word) => machine?.cluster ? shellWord(machine.cluster) : word);
  return {
    reason: { ...reason, message: named(reason.message) },
    general: named(machine ? generalMessage(reason.message, id, machine.name) : reason.message),
    machine,
    named: subjectsOf(reason, "machine").flatMap((other) =>
      other === id ? [] : findMachine(other) ?? []
    ),
    cluster: machine?.cluster,
  };
}

/** The finding for a lost quorum. No controller waits for that. */
export function findingOfQuorum(reader: FindingReader, cluster: string): Finding | undefined {
  const loss = findQuorumLoss(reader, cluster);
  if (loss === undefined) return undefined;
  const down = loss.down.toSorted((a, b) => a.name.localeCompare(b.name));
  const reason = EtcdReason.EtcdQuorumLost(
    down.map(({ id }) => id),
    down.length + loss.survivors.length,
    down.every(isPoweredOff) ? "off" : "down",
  );
  const sinceMs = Math.max(...down.map((machine) => machine.sinceMs));
  return { ...findingOf(reader.findMachine, cluster, reason), cluster, sinceMs };
}

/**
 * The finding for a controller's wait. If the machine is disconnected, has a diagnosis or has been
 * unhealthy for too long, its own condition replaces the wait's reason.
 */
export function findingOfWait(
  reader: FindingReader,
  wait: ControllerWaitSpec,
): Finding {
  const { findMachine } = reader;
  const { itemId, code, since, state } = wait;
  const fault = wait.itemType === ServerFault.type && peekResource(reader, ServerFault, itemId);
  if (fault) return findingOfServerFault(fault);
  let finding = findingOf(findMachine, itemId, reasonOfWait(wait));
  const { machine } = finding;
  if (machine?.cause !== undefined) {
    const isAway = machine.stage === "disconnected" && machine.state !== MachineState.NEEDS_YOU;
    const followsFromAway = isAway &&
      (code === MachineReason.MachineDisconnected.code || state === "failing");
    const isOverdue = machine.cause.code === MachineReason.MachineUnhealthy.code &&
      machine.cause.message === wait.reason;
    const isDiagnosed = machine.isDiagnosed && code === MachineReason.MachineNotReady.code;
    // The wait of a rebooted machine outlasts its reconnection for a moment.
    const isOutdated = code === MachineReason.MachineDisconnected.code && isConnected(machine) &&
      machine.state === MachineState.CHANGING;
    if (followsFromAway || isOverdue || isDiagnosed || isOutdated) {
      finding = findingOf(findMachine, itemId, machine.cause);
    }
  }
  const absence = machine && findPlannedAbsence(reader, machine, wait);
  if (absence !== undefined) finding = findingOf(findMachine, itemId, absence);
  if (code === DisruptionReason.DisruptionBudgetExhausted.code) {
    const budget = peekResource(reader, ClusterDisruptions, machine?.cluster ?? itemId)?.spec;
    const drained = listDrained(budget).filter((id) => id !== itemId);
    if (drained.length > 0) {
      finding = findingOf(findMachine, itemId, DisruptionReason.DrainUsesBudget(drained));
    }
  }
  if (
    wait.itemType === LoadBalancerConfig.type && API_WAITS.has(code) && isApiDown(reader, itemId)
  ) {
    const down = ClusterReason.KubernetesAPIDown();
    const reason = { ...down, message: `${down.message} (${finding.reason.message})` };
    finding = { reason, general: down.message, cluster: itemId };
  }
  return { ...finding, wait, sinceMs: since && timestampMs(since) };
}

/** A machine that is out of service may be down, even while it has a fault of another kind. */
function findPlannedAbsence(
  reader: FindingReader,
  machine: Row,
  { controller, code, state }: ControllerWaitSpec,
): Reason | undefined {
  if (!(machine.flags & MachineFlag.OUT_OF_SERVICE)) return undefined;
  const isOwnCause = machine.cause?.code === MachineReason.MachineOutOfService.code;
  const isOfAbsence = isConnected(machine)
    ? isOwnCause && controller === HEALTH_CONTROLLER
    : controller === HEALTH_CONTROLLER || state === "failing" ||
      code === MachineReason.MachineDisconnected.code;
  if (!isOfAbsence) return undefined;
  if (isOwnCause) return machine.cause;
  const mark = outOfServiceOf(peekResource(reader, DisruptionRequest, machine.id));
  return mark && describeOutOfService(mark, undefined);
}

/** Whether the Kubernetes API of a cluster that has been ready is down without a planned change. */
function isApiDown(reader: FindingReader, cluster: string): boolean {
  const [status, balancer] = [
    peekResource(reader, ClusterStatus, cluster),
    peekResource(reader, LoadBalancerStatus, cluster),
  ];
  if (!status || !balancer || status.spec.kubernetesAPIReady) return false;
  if (!(ANNOTATION_WAS_READY in status.metadata.annotations)) return false;
  if (status.spec.phase === Phase.DESTROYING) return false;
  if (isRecovering(peekResource(reader, EtcdRecoveryStatus, cluster))) return false;
  const selection = selectionOf({ [LABEL_CLUSTER]: cluster, [LABEL_CONTROL_PLANE_ROLE]: "" });
  const members = reader.snapshot(ClusterMachineStatus, selection).map(({ metadata }) => metadata);
  // After the clock was set back, earlier writes lie in the future.
  const isRecent = (ms: number): boolean => Math.abs(reader.nowMs - ms) < API_GRACE_MS;
  return !isControlPlaneChanging(members.flatMap(({ id }) => reader.findMachine(id) ?? [])) &&
    ![balancer.metadata, ...members].map(writtenMs).some(isRecent);
}

/** The finding for the differences from a restored state. An idle cluster has no wait for them. */
export function findingOfRestore(reader: FindingReader, cluster: string): Finding | undefined {
  const { differences = [], unresolved = [], isResumed } =
    peekResource(reader, RestoreCheck, cluster)?.spec ?? {};
  // A resume accepts all differences but the unresolved ones.
  const [first, ...others] = new Set([...unresolved, ...isResumed ? [] : differences]);
  if (first === undefined) return undefined;
  const reason = BackupReason.ClusterDiffersAfterRestore(first, others.length);
  return { ...findingOf(reader.findMachine, cluster, reason), cluster };
}

/** The finding for a new cluster whose machines are ready, and whose DNS is not. */
export function findingOfDns(reader: FindingReader, cluster: string): Finding | undefined {
  const outage = peekResource(reader, ClusterDnsStatus, cluster)?.spec.outage;
  if (!outage || !peekResource(reader, ClusterStatus, cluster)?.spec.ready) return undefined;
  const reason = ClusterReason.CoreDNSNotReady(outage);
  return { ...findingOf(reader.findMachine, cluster, reason), cluster };
}

/** The finding for the workloads that a drain has left without a ready replica. */
export function findingOfDownWorkloads(
  reader: FindingReader,
  cluster: string,
): Finding | undefined {
  const { downWorkloads = [] } = peekResource(reader, ClusterDrainStatus, cluster)?.spec ?? {};
  const down = downWorkloads.filter(({ sinceMs }) =>
    sinceMs > 0 && reader.nowMs - sinceMs >= REPLICA_START_MS
  );
  if (down.length === 0) return undefined;
  const reason = DisruptionReason.WorkloadDown(
    down.map(({ name, message }) => `${name}: ${message}`),
  );
  const sinceMs = Math.min(...down.map(({ sinceMs }) => sinceMs));
  return { ...findingOf(reader.findMachine, cluster, reason), cluster, sinceMs };
}

/** The finding for a commit that is not applied to a cluster. Only its source has a wait for that. */
export function findingOfHeldCommit(reader: FindingReader, cluster: string): Finding | undefined {
  const held = reader.findOwner(cluster)?.held;
  if (held === undefined) return undefined;
  const { source, commit, code, risks, handChange } = held;
  const ofWipes = handChange
    ? "it would wipe machines that were added by hand"
    : "it deletes data or wipes machines";
  // The errors of a refusal may quote a patch, which not every reader of the cluster may see.
  const cause = held.confirmation ? ofWipes : risks.map(({ message }) => message).join("; ") ||
    `an Admin sees why with "${sh`batuta ctl source status ${source}`}"`;
  const reason = storedReason(code, `commit ${commit} of git source ${source} is held: ${cause}`);
  return { ...findingOf(reader.findMachine, cluster, reason), cluster, isHeldCommit: true };
}
