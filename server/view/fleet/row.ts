// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the row of one machine for the web UI's fleet map and machine table. @module */

import { whyNotFree } from "../../../controllers/clusters/allocation/candidates.ts";
import {
  instantMs,
  type Metadata,
  refOf,
  type Resource,
  type ResourceType,
  type SpecOf,
  writtenMs,
} from "../../../lib/cosi/resource.ts";
import {
  listResources,
  peekResource,
  selectionOf,
  type StateView,
} from "../../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import {
  ClusterMachine,
  ClusterMachineStatus,
} from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet, MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import {
  ANNOTATION_REPLACE,
  ANNOTATION_WAS_READY,
  LABEL_CLUSTER,
  LABEL_CONTROL_PLANE_ROLE,
  LABEL_MACHINE_REQUEST,
  LABEL_MACHINE_REQUEST_SET,
  LABEL_MACHINE_SET,
} from "../../../resources/labels.ts";
import { ClusterMachineConfigStatus } from "../../../resources/config/machine_config.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { generalMessage, withHostNames } from "../../../resources/machine/host_names.ts";
import { Machine, MachineStatus } from "../../../resources/machine/machine.ts";
import { listAddresses } from "../../../resources/machine/machine_names.ts";
import {
  conditionOf,
  isServing,
  type MachineCondition,
} from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import {
  MaintenanceTask,
  MaintenanceTaskStatus,
} from "../../../resources/machine/maintenance_task.ts";
import { DisruptionRequest, MachineDisruption } from "../../../resources/maintenance/disruption.ts";
import {
  describeOutOfService,
  outOfServiceOf,
} from "../../../resources/maintenance/out_of_service.ts";
import { MachineRequest } from "../../../resources/provider/machine_request.ts";
import { ControllerWait, LABEL_ITEM_ID } from "../../../resources/system/controller_wait.ts";
import { readerOf } from "../preview/context.ts";
import { type MemberActivity, readActivity } from "./activity.ts";
import { type Fields, partialDecoder } from "./partial_decoder.ts";
import { TalosNodeStatus } from "../../../resources/talos_cache/cluster.ts";
import { TalosSystemInformation } from "../../../resources/talos_cache/hardware.ts";
import { isRemovalCancelable } from "../../../resources/cluster/node_removal.ts";
import { MachineDiagnosis } from "../../../resources/machine/machine_diagnosis.ts";
import { storedReason } from "../../../resources/reasons/catalogue.ts";
import { MachineProblems } from "../../../resources/machine/machine_problems.ts";
import { memberStateOf } from "../../../resources/cluster/member_state.ts";
import { machineLockOf } from "../../../controllers/safety/guards/slot_state.ts";

/** A machine's table row. It contains only data that a Reader of the machine's cluster may see. */
export interface Row extends MachineCondition {
  /** The message of the cause, in a form that is equal for machines with the same problem. */
  readonly reason: string;
  /**
   * The metadata of the MachineStatus, which gives the ID and labels and decides who sees the row.
   */
  readonly metadata: Metadata;
  readonly id: string;
  readonly name: string;
  readonly cluster: string;
  readonly set: string;
  readonly flags: number;
  readonly talos: string;
  /** Absent unless the member is to be upgraded to another version. */
  readonly targetTalos?: string;
  readonly addresses: string;
  readonly serial: string;
  /** Why the machine is not free. Only {@linkcode findTableRow} sets it and the flag AVAILABLE. */
  readonly unavailable?: string;
}

/** The resource types that rows are built from. */
export const ROW_SOURCES: readonly ResourceType[] = [
  MachineStatus,
  Machine,
  ClusterMachineStatus,
  MachineSetNode,
  MachineUpgrade,
  MachineDiagnosis,
  MachineProblems,
  ControllerWait,
  JoinRefusal,
  MaintenanceTask,
  MaintenanceTaskStatus,
  MachineRequest,
  MachineSet,
  TalosSystemInformation,
  TalosNodeStatus,
  DisruptionRequest,
  MachineDisruption,
  ClusterMachineConfigStatus,
];

/** The types that represent a machine itself. */
const MACHINE_TYPES: ReadonlySet<string> = new Set([
  Link.type,
  Machine.type,
  MachineStatus.type,
]);

/** Creates a reader that decodes only some fields of a resource. */
function partOf<T extends ResourceType>(type: T, fields: Fields<SpecOf<T>>) {
  const decode = partialDecoder<T["schema"]>(type.schema, fields);
  return (state: StateView, id: string): Resource<T> | undefined => {
    const raw = state.peek(refOf(type, id));
    return raw && { metadata: raw.metadata, spec: decode(raw.protoSpec) };
  };
}

const readStatus = partOf(MachineStatus, {
  talosVersion: "word",
  network: { hostname: true, addresses: true, defaultGateways: true },
  lastError: true,
  managementAddress: true,
  connected: true,
  maintenance: true,
  cluster: "word",
  powerState: true,
});
const readMember = partOf(ClusterMachineStatus, {
  ready: true,
  stage: true,
  configUpToDate: true,
  lastConfigError: true,
  isRemoved: true,
  removalStep: true,
  outOfService: { hadFailed: true },
});
const readUpgrade = partOf(MachineUpgrade, {
  standing: true,
  step: true,
  status: true,
  obstacle: true,
  target: { talos: "word" },
  error: true,
});
const readFirmware = partOf(TalosSystemInformation, { serialNumber: true });

/** The machines whose rows a resource of {@linkcode ROW_SOURCES} may change. */
export function machinesOf(state: StateView, { type, id, labels, phase }: Metadata): string[] {
  const labelled = (kind: ResourceType, label: string): string[] =>
    state.snapshot(kind, selectionOf({ [label]: id })).map(({ metadata }) => metadata.id);
  if (type === MachineRequest.type) return labelled(Link, LABEL_MACHINE_REQUEST);
  if (type === MachineSet.type) {
    const members = phase === "tearingDown" ? labelled(MachineSetNode, LABEL_MACHINE_SET) : [];
    return [...labelled(MachineStatus, LABEL_MACHINE_REQUEST_SET), ...members];
  }
  if (type === ControllerWait.type) return [labels[LABEL_ITEM_ID] ?? ""];
  const isCached = type === TalosSystemInformation.type || type === TalosNodeStatus.type;
  return [isCached ? id.slice(0, id.indexOf("/")) : id];
}

/** A message in the form that is equal for machines with the same problem. */
function reasonText(
  state: StateView,
  message: string,
  { id, name, cluster }: Pick<Row, "id" | "name" | "cluster">,
): string {
  const general = message && generalMessage(message, id, name);
  return general && withHostNames(general, (other) => nameInCluster(state, other, cluster));
}

/** The row of a machine with its availability as the allocation decides it. */
export async function findTableRow(
  state: StateView,
  id: string,
  nowMs: number,
): Promise<Row | undefined> {
  const [row, status] = [findRow(state, id, nowMs), readStatus(state, id)];
  if (row === undefined || status === undefined) return undefined;
  const unavailable = await whyNotFree(status, {}, readerOf(state)) ?? "";
  return { ...row, unavailable, flags: row.flags | (unavailable ? 0 : MachineFlag.AVAILABLE) };
}

function findTarget(upgrade: SpecOf<typeof MachineUpgrade> | undefined): string | undefined {
  const isDue = upgrade?.standing !== Upgrade.NEW && upgrade?.standing !== Upgrade.CURRENT;
  return isDue ? upgrade?.target?.talos : undefined;
}

/** A machine that has never been ready is still joining. */
function isInRollout(
  member: Resource<typeof ClusterMachineStatus> | undefined,
  activity: MemberActivity | undefined,
  isSkipped: boolean,
): boolean {
  if (member === undefined || !(ANNOTATION_WAS_READY in member.metadata.annotations)) return false;
  return activity?.work === "applying" || activity?.work === "verifying" ||
    !member.spec.configUpToDate && !isSkipped;
}

/** The deletion of a machine set, or of its cluster, cannot be canceled. */
function canBeKept(state: StateView, node: Metadata | undefined): boolean {
  const set = refOf(MachineSet, node?.labels[LABEL_MACHINE_SET] ?? "");
  return isRemovalCancelable(node) && state.peek(set)?.metadata.phase !== "tearingDown";
}

/** The partial decoder reads no times, which only the failure of a connected machine needs. */
function withTimes(state: StateView, member: ReturnType<typeof readMember>, isConnected: boolean) {
  const isFailing = isConnected && member?.spec.ready === false;
  return isFailing ? peekResource(state, ClusterMachineStatus, member.metadata.id) : member;
}

/** The row of a machine at this moment. */
export function findRow(state: StateView, id: string, nowMs: number): Row | undefined {
  const status = readStatus(state, id);
  if (status === undefined) return undefined;
  const { metadata, spec } = status;
  // A moving machine briefly has resources of two clusters, which may have different readers.
  const here = <R extends { readonly metadata: Metadata }>(part: R | undefined): R | undefined =>
    (part?.metadata.labels[LABEL_CLUSTER] ?? spec.cluster) === spec.cluster ? part : undefined;
  const node = state.peek(refOf(MachineSetNode, id));
  const member = withTimes(state, here(readMember(state, id)), spec.connected);
  const waits = listResources(state, ControllerWait, { [LABEL_ITEM_ID]: id })
    .map(({ spec }) => spec)
    .filter(({ itemType }) => (MACHINE_TYPES.has(itemType) ||
      itemType === MachineSetNode.type && (spec.cluster === "" || here(node)) ||
      itemType === ClusterMachine.type && here(state.peek(refOf(ClusterMachine, id))))
    );
  const found = member?.spec.ready === false
    ? here(peekResource(state, MachineDiagnosis, id))?.spec
    : undefined;
  const activity = spec.cluster === "" ? undefined : readActivity(state, id);
  const mark = member && memberStateOf(member) === "outOfService"
    ? outOfServiceOf(peekResource(state, DisruptionRequest, id))
    : undefined;
  const upgrade = member && here(readUpgrade(state, id));
  const { state: condition, stage, cause, sinceMs, untilMs = Infinity, ...marks } = conditionOf({
    diagnosis: found && storedReason(found.code, found.message),
    status,
    member,
    upgrade,
    waits,
    activity,
    outOfService: mark &&
      { cause: describeOutOfService(mark, activity?.wait), sinceMs: instantMs(mark.since) },
    isRequested: node?.metadata.phase === "running",
    isRefused: state.peek(refOf(JoinRefusal, id)) !== undefined,
    linkMs: writtenMs((state.peek(refOf(Machine, id)) ?? status).metadata),
    nowMs,
  });
  const message = cause?.message ?? activity?.wait ?? "";
  const name = spec.network?.hostname ?? "";
  const annotations = here(node)?.metadata.annotations;
  const isLocked = machineLockOf(here(node)?.metadata) !== undefined;
  const talos = spec.talosVersion.replace(/^v/, "");
  const targetTalos = findTarget(upgrade?.spec);
  return {
    state: condition,
    stage,
    sinceMs,
    untilMs,
    cause,
    isDiagnosed: marks.isDiagnosed === true,
    isDown: marks.isDown === true,
    reason: reasonText(state, message, { id, name, cluster: spec.cluster }),
    metadata,
    id,
    name,
    cluster: spec.cluster,
    set: metadata.labels[LABEL_MACHINE_SET] ?? "",
    flags: (spec.connected ? MachineFlag.CONNECTED : 0) |
      (LABEL_CONTROL_PLANE_ROLE in metadata.labels ? MachineFlag.CONTROL_PLANE : 0) |
      (isLocked ? MachineFlag.LOCKED : 0) | (spec.maintenance ? MachineFlag.MAINTENANCE : 0) |
      (annotations?.[ANNOTATION_REPLACE] === undefined ? 0 : MachineFlag.REPLACING) |
      (member?.spec.ready ? MachineFlag.READY : 0) | (activity?.flags ?? 0) |
      (mark ? MachineFlag.OUT_OF_SERVICE : 0) |
      (canBeKept(state, here(node)?.metadata) ? MachineFlag.REMOVAL_CANCELABLE : 0) |
      (isInRollout(member, activity, isLocked || Boolean(mark)) ? MachineFlag.IN_ROLLOUT : 0),
    talos,
    ...targetTalos && targetTalos !== talos && { targetTalos },
    addresses: listAddresses(spec).join(" "),
    serial: readFirmware(state, `${id}/systeminformation`)?.spec.serialNumber ?? "",
  };
}

/** Whether the machine's tunnel is up. */
export function isConnected({ flags }: Row): boolean {
  return (flags & MachineFlag.CONNECTED) !== 0;
}

/** Whether the machine is to be removed, and that can still be canceled. */
export function hasCancelableRemoval({ flags }: Pick<Row, "flags">): boolean {
  return (flags & MachineFlag.REMOVAL_CANCELABLE) !== 0;
}

/** Finds a machine by UUID; `undefined` if it does not exist or the caller may not read it. */
export type FindMachine = (id: string) => Row | undefined;

/** Creates a cached {@linkcode FindMachine} for one answer. */
export function machineFinder(state: StateView, visible: StateView, nowMs: number): FindMachine {
  const rows = new Map<string, Row | undefined>();
  return (id) => {
    if (!rows.has(id)) {
      rows.set(id, visible.peek(refOf(MachineStatus, id)) && findRow(state, id, nowMs));
    }
    return rows.get(id);
  };
}

function nameInCluster(state: StateView, id: string, cluster: string): string | undefined {
  const spec = readStatus(state, id)?.spec;
  return spec?.cluster === cluster ? spec.network?.hostname : undefined;
}

/** Whether control planes are starting, upgrading or rebooting, and none has failed. */
export function isControlPlaneChanging(
  rows: Iterable<Pick<Row, "state" | "stage" | "flags">>,
): boolean {
  const { CHANGING, NEEDS_YOU, OFFLINE } = MachineState;
  // A machine can be out of service for days, so it excuses no outage.
  const controlPlanes = [...rows].filter(({ flags }) =>
    flags & MachineFlag.CONTROL_PLANE && !(flags & MachineFlag.OUT_OF_SERVICE)
  );
  return controlPlanes.some(({ state, stage }) => state === CHANGING && !isServing(stage)) &&
    controlPlanes.every(({ state }) => state !== NEEDS_YOU && state !== OFFLINE);
}
