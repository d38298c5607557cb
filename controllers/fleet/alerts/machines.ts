// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds machines that are lost, refused or new. @module */

import type { Reason } from "../../../lib/base/reason.ts";
import { instantMs, type Ref, refOf, writtenMs } from "../../../lib/cosi/resource.ts";
import { longLoops } from "../../../lib/cosi/state/slices.ts";
import { listResources, peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { MachineUpgradeSpec_Standing as Upgrade } from "../../../proto/gen/batuta/upgrade_pb.ts";
import { MachineFlag, MachineState } from "../../../proto/gen/batuta/view_pb.ts";
import { MachineStatusEvent_MachineStage as Stage } from "../../../proto/gen/talos/machine_pb.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { errorOf, HealthGateFailure } from "../../../resources/config/health_gate_failure.ts";
import { JoinRefusal } from "../../../resources/link/admission.ts";
import { Link } from "../../../resources/link/link.ts";
import { withHostNames } from "../../../resources/machine/host_names.ts";
import { Machine, MachineStatusSnapshot } from "../../../resources/machine/machine.ts";
import {
  BOOT_TIMEOUT_MS,
  type MachineCondition,
} from "../../../resources/machine/machine_state.ts";
import { MachineUpgrade } from "../../../resources/machine/machine_upgrade.ts";
import { MachineReason } from "../../../resources/reasons/machine.ts";
import { RolloutReason } from "../../../resources/reasons/rollout.ts";
import type { Finding } from "../notifications/findings.ts";
import { ConfigRollback } from "../../../resources/config/config_rollback.ts";

/** A machine in the server's machine table. */
export interface Row
  extends MachineCondition, Readonly<Record<"name" | "cluster" | "set", string>> {
  readonly flags: number;
}

/** The inputs of a scan. */
export interface ScanFacts {
  readonly state: StateView;
  /** All machines, by UUID. */
  readonly rows: ReadonlyMap<string, Row>;
  /** The server's list of open problems. */
  readonly problems: readonly Problem[];
  readonly nowMs: number;
}

/** An open problem of one resource. */
export interface Problem {
  readonly ref: Ref;
  readonly cluster: string;
  readonly reason: Reason;
  readonly machine?: Pick<Row, "name"> | undefined;
  /** Set if the problem is only a symptom of this one. */
  readonly causedBy?: { readonly reason: Reason } | undefined;
  /** `explain` leads with it in its cluster. */
  readonly isLeading?: boolean;
  readonly wait?: { readonly state: string } | undefined;
}

/** The machines of a cluster that are not ready. */
export interface Outage {
  /** Rebooting, booting, joining or leaving within their timeouts. */
  readonly planned: Row[];
  readonly faulty: Row[];
}

/** The result of checking all machines. */
export interface MachineFindings {
  readonly findings: Finding[];
  /** By cluster. */
  readonly outages: ReadonlyMap<string, Outage>;
}

const LEAVING_STAGES: ReadonlySet<Stage | undefined> = new Set([
  Stage.INSTALLING,
  Stage.UPGRADING,
  Stage.REBOOTING,
  Stage.RESETTING,
  Stage.SHUTTING_DOWN,
]);

/** Replaces the UUIDs in a message with host names. */
export function withNames({ rows }: ScanFacts, message: string): string {
  return withHostNames(message, (id) => rows.get(id)?.name);
}

function subjectOf({ rows }: ScanFacts, id: string) {
  const row = rows.get(id);
  return { id, name: row?.name || id, cluster: row?.cluster ?? "" };
}

/** Checks every machine. A machine that is ready or unused costs one comparison. */
export async function checkMachines(facts: ScanFacts): Promise<MachineFindings> {
  const findings: Finding[] = [];
  const outages = new Map<string, Outage>();
  let step = 0;
  for (const [id, row] of facts.rows) {
    const { state, flags, cluster } = row;
    if (state === MachineState.RUNNING || state === MachineState.FREE) continue;
    const pause = longLoops.step(step++);
    if (pause !== undefined) await pause;
    const isAway = (flags & MachineFlag.CONNECTED) === 0;
    const loss = isAway ? findLoss(facts, id, row) : undefined;
    if (loss !== undefined) {
      findings.push({ ...subjectOf(facts, id), event: "MachineLost", ...loss });
    }
    if (cluster === "" || !isAway && (flags & MachineFlag.READY) !== 0) continue;
    // It is no fault, and excuses no outage of the Kubernetes API.
    if ((flags & MachineFlag.OUT_OF_SERVICE) !== 0) continue;
    const outage = outages.get(cluster) ?? { planned: [], faulty: [] };
    outages.set(cluster, outage);
    const isFaulty = isAway ? loss?.isExpected === false : state === MachineState.NEEDS_YOU;
    (isFaulty ? outage.faulty : outage.planned).push(row);
  }
  return { findings, outages };
}

/** A long message is cut at its end, so the error takes the place of the change's description. */
export function withLogLine({ state }: ScanFacts, id: string, { code, message }: Reason): string {
  if (code === RolloutReason.PatchRolledBack.code) {
    const error = peekResource(state, ConfigRollback, id)?.spec.failure?.errorLine;
    return error ? `${message} (${error})` : message;
  }
  if (code !== RolloutReason.HealthGateFailed.code) return message;
  const failure = peekResource(state, HealthGateFailure, id)?.spec;
  if (!failure?.configSha256) return message;
  const { summary, patches: [patch, another] } = failure;
  const change = patch && !another ? `a change of config patch "${patch.id}"` : "a change";
  return errorOf(failure) === "" ? message : `${summary} after ${change}: ${errorOf(failure)}`;
}

/** Why a machine is disconnected; `undefined` if it is not meant to return. */
function findLoss({ state, nowMs }: ScanFacts, id: string, row: Row) {
  const machine = state.peek(refOf(Machine, id))?.metadata;
  if (machine?.phase !== "running") return undefined;
  const stage = peekResource(state, MachineStatusSnapshot, id)?.spec.machineStatus?.stage;
  const isOff = stage === Stage.SHUTTING_DOWN ||
    row.cause?.code === MachineReason.MachinePoweredOff.code;
  // Providers and people switch unused machines off for good.
  if (isOff && row.cluster === "") return undefined;
  // The event that announces a reboot can be lost, but the server knows which machines it changes.
  const isPlanned = isOff || LEAVING_STAGES.has(stage) ||
    peekResource(state, MachineUpgrade, id)?.spec.standing === Upgrade.UPGRADING ||
    peekResource(state, MachineSetSlots, row.set)?.spec.slots.some((slot) => slot.machine === id);
  const isExpected = row.state === MachineState.CHANGING ||
    (row.flags & MachineFlag.OUT_OF_SERVICE) !== 0 ||
    isPlanned === true && nowMs - writtenMs(machine) < BOOT_TIMEOUT_MS;
  if (!isPlanned) return { message: "not connected", isExpected };
  return { message: isOff ? "powered off" : "not back from a reboot", isExpected };
}

/** The refused machines that have a join token of this server. Other callers cause no event. */
export function refusedMachines(facts: ScanFacts): Finding[] {
  return listResources(facts.state, JoinRefusal).filter(({ spec }) => spec.severity !== "progress")
    .map(({ metadata, spec }) => ({
      ...subjectOf(facts, metadata.id),
      event: "MachineRefused",
      message: `${spec.code}: ${spec.reason} (from ${spec.remoteAddress})`,
    }));
}

/** The machines that joined for the first time after a moment. */
export function joinedMachines(facts: ScanFacts, afterMs: number): Finding[] {
  const findings: Finding[] = [];
  if (afterMs === Infinity) return findings;
  for (const { metadata: { id, created } } of facts.state.snapshot(Link)) {
    const atMs = instantMs(created);
    if (atMs <= afterMs) continue;
    const { name, cluster } = subjectOf(facts, id);
    const clusters = [cluster];
    findings.push({ event: "MachineJoined", id, name, cluster: "", clusters, message: "", atMs });
  }
  return findings;
}
