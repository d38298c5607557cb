// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the state of a cluster's machines that auto-repair depends on. @module */

import type { Moment } from "../../../lib/base/listening.ts";
import { messageInCluster, ServerReason } from "../../../resources/reasons/server.ts";
import { ServerFault } from "../../../resources/system/server.ts";
import {
  lookup,
  many,
  one,
  quiet,
  type ReaderOf,
  readInputs,
  unread,
} from "../../../lib/cosi/inputs.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import type { ClusterRepairStatusSpec } from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ClusterMachineStatusSpec_Stage as Stage } from "../../../proto/gen/omni/specs_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { EtcdDatabaseStatus, refusesWrites } from "../../../resources/cluster/etcd_database.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import {
  ANNOTATION_NOT_READY_REASON,
  ANNOTATION_REPLACE,
  ANNOTATION_REPLACES,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONNECTED,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_FROM_CLASS,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { findIdentityDoubt } from "../../../resources/link/identity.ts";
import { Link } from "../../../resources/link/link.ts";
import { Machine } from "../../../resources/machine/machine.ts";
import type { ClusterMaintenance } from "../../../resources/maintenance/cluster_maintenance.ts";
import {
  ClusterRepairStatus,
  REPAIR_PURPOSE,
} from "../../../resources/maintenance/cluster_repair_status.ts";
import {
  ClusterDisruptions,
  MachineDisruption,
} from "../../../resources/maintenance/disruption.ts";
import type { MachineSlot } from "../../../proto/gen/batuta/rollout_pb.ts";
import { repairIdOf } from "../../safety/guards/operation_ids.ts";
import { MACHINE_SETTINGS } from "../../shared/machine_settings.ts";
import type { TalosTarget } from "../../../talos/target.ts";
import { machineLockOf } from "../../safety/guards/slot_state.ts";
import { findTarget, OTHER_TARGETS } from "../../shared/talos_target.ts";
import {
  DisruptionPurpose,
  DrainWait,
  MachineDisruptionSpec_Step as Step,
} from "../../../proto/gen/batuta/disruption_pb.ts";
import {
  FINAL_CHECK_SOURCES,
  type FinalCheck,
  type FinalCheckContext,
  type Intent,
  runFinalCheck,
} from "../../rollout/disruption/final_check.ts";
import { readRepairCondition, type RepairCondition } from "./repair_condition.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { memberStateOf, staysInCluster } from "../../../resources/cluster/member_state.ts";
import { findHold, type HoldState } from "../../../resources/maintenance/hold.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";
import { LAST_CALL, readVerdict, VERDICTS } from "../../rollout/observer/verdict.ts";

/** The inputs that are read only for clusters with a repair rule. */
export const REPAIR_INPUTS = {
  holds: CLUSTER_HOLDS,
  statuses: many(ClusterMachineStatus, LABEL_CLUSTER),
  nodes: many(MachineSetNode, LABEL_CLUSTER),
  etcd: one(EtcdDatabaseStatus),
  stored: one(ClusterRepairStatus),
  slots: lookup(MachineSetSlots, MachineDisruption, Link),
  faults: lookup(ServerFault),
  budget: unread(one(ClusterDisruptions)),
  settings: unread(quiet(MACHINE_SETTINGS)),
  targets: OTHER_TARGETS,
  verdicts: unread(quiet(VERDICTS)),
  finalCheck: FINAL_CHECK_SOURCES,
};

const UNREAD = "it has not been read since the server was restored from a backup";

/** A machine of the cluster. */
export interface RepairMember {
  readonly id: string;
  readonly isControlPlane: boolean;
  /** Why the machine is not ready; absent if it is ready. */
  readonly notReadyReason: string | undefined;
  /** Why a rebooted machine that Talos reports ready has not passed the health gate yet. */
  readonly healthGateReason?: string;
  /** Why auto-repair skips this machine. */
  readonly skipReason: string | undefined;
  /** Absent once the machine is being removed from the cluster. */
  readonly node: Resource<typeof MachineSetNode> | undefined;
  readonly isRemovalCancelable?: boolean;
  readonly isConnected: boolean;
  /** Set for a machine with an open repair case that can accept a reboot request. */
  readonly target: TalosTarget | undefined;
  /**
   * The machine holds a rollout slot for its repair. After a state restore, the slot counts only
   * once the server has read the machine.
   */
  readonly hasSlot: boolean;
  /** Set while the machine has the slot for its reboot. */
  readonly check?: FinalCheck;
  /** What the machine and its cluster report now. Read only before a reboot or a replacement. */
  readonly condition?: RepairCondition | undefined;
  readonly isPowerCycle?: boolean;
  /** Its removal waits for the budget, a health check or a drain, which may need a repair first. */
  readonly isRemovalStalled?: boolean;
  readonly isFromClass: boolean;
  readonly replacement: "none" | "asked" | "begun";
}

/** The inputs of auto-repair, besides its rule. */
export interface RepairFacts extends Moment {
  readonly members: readonly RepairMember[];
  readonly current: Pick<ClusterRepairStatusSpec, "cases" | "events">;
  /** Why the cluster must not be changed: a hold or its deletion. */
  readonly hold: string | undefined;
  readonly hasEtcdAlarm?: boolean;
}

type Reader = ReaderOf<typeof REPAIR_INPUTS>;
type Status = Resource<typeof ClusterMachineStatus>;

/** Limits the not-ready reason, which comes from the machine and is stored in events. */
const MAX_REASON_LENGTH = 300;

/**
 * Why a machine that a rollout broke is skipped: replacing it would let the rollout break the next
 * one.
 */
const CHANGED = "it was healthy until a rollout changed it: fix or revert the change";

/** Reads the cluster's machines, repair cases and locks. */
export async function gatherRepairFacts(
  maintenance: Resource<typeof ClusterMaintenance>,
  reader: Reader,
  { ports, signal }: Omit<FinalCheckContext, "reader">,
): Promise<Omit<RepairFacts, keyof Moment>> {
  const inputs = await readInputs(REPAIR_INPUTS, maintenance, reader);
  const current = inputs.stored?.spec ?? { cases: [], events: [] };
  const nodes = new Map(inputs.nodes.map((node) => [node.metadata.id, node]));
  const replaced = new Set(
    inputs.nodes.map(({ metadata }) => metadata.annotations[ANNOTATION_REPLACES]),
  );
  const { slots, changed } = await readSlots(inputs.statuses, reader);
  // A user may have taken such a machine out of service after the server's backup.
  const unread = new Set(inputs.holds.restore?.pending);
  const findServerFault = await readServerFaults(reader);
  const members: RepairMember[] = [];
  for (const status of inputs.statuses) {
    const { id, labels, annotations } = status.metadata;
    const node = nodes.get(id);
    const reason = annotations[ANNOTATION_NOT_READY_REASON] ?? "the machine is not ready";
    const isAsked = ANNOTATION_REPLACE in (node?.metadata.annotations ?? {});
    const repair = current.cases.find(({ machine }) => machine === id);
    const step = repair?.step;
    const target = repair && await findRebootable(status, reader);
    const replacement = !isAsked ? "none" : replaced.has(id) ? "begun" : "asked";
    const mayAct = step === "queued" || step === "rebooting" || step === "failed" ||
      step === "unreachable" && target !== undefined ||
      step === "replacing" && replacement === "asked";
    const verdict = repair?.step === "rebooted" && status.spec.ready
      ? await readVerdict(id, LAST_CALL.ofRepair(repair), reader)
      : undefined;
    const slot = slots.get(id);
    const doubt = status.spec.ready ? undefined : findIdentityDoubt(await reader.find(Link, id));
    members.push({
      id,
      ...!staysInCluster(status) && { isRemovalStalled: await isStalled(id, reader) },
      ...slot?.purpose === REPAIR_PURPOSE && step !== "rebooted" &&
        await checkReboot(status, slot, { ports, reader, signal }),
      condition: mayAct ? await readRepairCondition(status, { ports, reader, signal }) : undefined,
      ...(verdict?.isPassed === false ? { healthGateReason: verdict.reason } : {}),
      isControlPlane: LABEL_CONTROL_PLANE_ROLE in labels,
      notReadyReason: status.spec.ready ? undefined : reason.slice(0, MAX_REASON_LENGTH),
      skipReason: memberStateOf(status) === "outOfService"
        ? "it is out of service"
        : findServerFault(id) ?? doubt?.message ?? findSkipReason(status, node, slot?.purpose) ??
          (unread.has(id) ? UNREAD : undefined) ??
          (changed.has(id) && LABEL_CONNECTED in labels ? CHANGED : undefined),
      node: node?.metadata.phase === "running" ? node : undefined,
      isRemovalCancelable: isRemovalCancelable(node?.metadata),
      isConnected: LABEL_CONNECTED in labels,
      target,
      hasSlot: slot?.purpose === REPAIR_PURPOSE && !unread.has(id),
      isFromClass: LABEL_FROM_CLASS in (node?.metadata.labels ?? {}),
      replacement,
    });
  }
  return {
    members,
    current,
    hold: describeHold(inputs.holds, ports.clock.nowMs()),
    hasEtcdAlarm: refusesWrites(inputs.etcd),
  };
}

/** Finds the fault of the server or the network that may be all that is wrong with a machine. */
async function readServerFaults(reader: Reader): Promise<(id: string) => string | undefined> {
  const faults = (await reader.list(ServerFault)).map(({ metadata, spec }) => ({
    message: messageInCluster({ code: metadata.id, message: spec.message }),
    machines: metadata.id === ServerReason.ServerClockSkew.code
      ? undefined
      : new Set(spec.machines),
  }));
  return (id) => faults.find(({ machines }) => machines?.has(id) ?? true)?.message;
}

async function isStalled(id: string, reader: Reader): Promise<boolean> {
  const disruption = (await reader.find(MachineDisruption, id))?.spec;
  if (disruption === undefined || disruption.hasStarted) return false;
  const { step, drainWait, cordoned, blocker } = disruption;
  if (step === Step.UNCORDON) return !cordoned || blocker !== "";
  return step === Step.QUEUED || step === Step.READY || drainWait !== DrainWait.NONE;
}

async function checkReboot(status: Status, slot: MachineSlot, context: FinalCheckContext) {
  const { settings } = await readInputs({ settings: MACHINE_SETTINGS }, status, context.reader);
  const intent: Intent = {
    operation: "repair",
    purpose: DisruptionPurpose.REPAIR,
    operationId: repairIdOf(slot),
  };
  return {
    check: await runFinalCheck(status, intent, context),
    isPowerCycle: settings.rebootMode === "powercycle",
  };
}

function describeHold(holds: HoldState, nowMs: number): string | undefined {
  if (holds.cluster?.phase !== "running") return "the cluster is being removed";
  return findHold(holds, "repair", { nowMs })?.blocker.message;
}

/** Each machine's slot, and the healthy machines that an open rollout has changed. */
async function readSlots(
  statuses: readonly Status[],
  reader: Reader,
): Promise<{ slots: Map<string, MachineSlot>; changed: Set<string> }> {
  const sets = new Set(statuses.map(({ metadata }) => metadata.labels[LABEL_MACHINE_SET] ?? ""));
  const found = await Promise.all([...sets].map((set) => reader.find(MachineSetSlots, set)));
  const slots = found.flatMap((each) => each?.spec.slots ?? []);
  const changed = found.flatMap((each) => each?.spec.changed ?? []).filter(({ wasWell }) =>
    wasWell
  );
  return {
    slots: new Map(slots.map((slot) => [slot.machine, slot])),
    changed: new Set(changed.map(({ machine }) => machine)),
  };
}

function findSkipReason(
  { metadata, spec }: Status,
  node: RepairMember["node"],
  purpose = REPAIR_PURPOSE,
): string | undefined {
  // Its replacements would probably fail in the same way, until the class has no machines left.
  if (!(ANNOTATION_WAS_READY in metadata.annotations)) return "it has never been ready";
  if (purpose !== REPAIR_PURPOSE) return "it is going through a change in a rollout";
  if (machineLockOf(node?.metadata) !== undefined) return "it is locked";
  const isOff = spec.stage === Stage.SHUTTING_DOWN || spec.stage === Stage.POWERED_OFF;
  return isOff ? "it was shut down" : undefined;
}

async function findRebootable(
  { metadata, spec: { stage, silentSince } }: Status,
  reader: Reader,
): Promise<TalosTarget | undefined> {
  const isUp = stage === Stage.RUNNING || stage === Stage.BOOTING;
  if (!isUp || silentSince !== undefined) return undefined;
  const machine = await reader.find(Machine, metadata.id);
  return machine?.spec.connected === true ? await findTarget(machine, reader) : undefined;
}
