// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the maintenance windows, pause and auto-repair status of a cluster. @module */

import { type Timestamp, timestampMs } from "@bufbuild/protobuf/wkt";
import type { Awaitable } from "../../../lib/base/awaitable.ts";
import { codeOf } from "../../../lib/base/errors.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
import { parseDuration, printDuration } from "../../../lib/lang/duration.ts";
import type {
  ClusterMaintenanceSpec as Spec,
  MaintenancePause,
  MaintenanceWindow,
} from "../../../proto/gen/batuta/maintenance_pb.ts";
import { ClusterMachineStatus } from "../../../resources/cluster/cluster_machine.ts";
import { MachineSet } from "../../../resources/cluster/machine_set.ts";
import { MachineSetSlots } from "../../../resources/cluster/machine_set_statuses.ts";
import { LABEL_CLUSTER, LABEL_NODE_NAME } from "../../../resources/labels.ts";
import { GlobalPause } from "../../../resources/maintenance/cluster_maintenance.ts";
import { ClusterRepairStatus } from "../../../resources/maintenance/cluster_repair_status.ts";
import { findHold } from "../../../resources/maintenance/hold.ts";
import { printTime } from "../../../resources/maintenance/pause.ts";
import { findOpening } from "../../../resources/maintenance/schedule.ts";
import { controlPlaneWatchMsOf, trialMsOf } from "../../../resources/maintenance/timings.ts";
import { createTable } from "../output/table.ts";
import { listedNames, oneLine } from "../../../lib/base/words.ts";
import { type Description, timeOrNull } from "../output/print.ts";

const MAX_NAMES = 10;

async function readMembers(state: State, cluster: string) {
  const own = selectionOf({ [LABEL_CLUSTER]: cluster });
  const members = await findResources(state, ClusterMachineStatus, own);
  const names = new Map(
    members.map(({ metadata: { id, labels } }) => [id, labels[LABEL_NODE_NAME]]),
  );
  return { members, nameOf: (id: string): string => oneLine(names.get(id) ?? id) };
}

async function readSlots(state: State, cluster: string) {
  const sets = await state.list(MachineSet, selectionOf({ [LABEL_CLUSTER]: cluster }));
  return await Promise.all(
    sets.map(({ metadata }) => findResource(state, MachineSetSlots, metadata.id)),
  );
}

function windowText(window: MaintenanceWindow, nowMs: number): string {
  const text = `"${window.cron}" in ${window.timeZone || "UTC"} for ${window.duration}`;
  const opening = findOpening(window, nowMs);
  if (opening === undefined) return text;
  return opening.fromMs <= nowMs
    ? `${text}, open until ${printTime(opening.toMs)}`
    : `${text}, next at ${printTime(opening.fromMs)}`;
}

function ruleText({ repair }: Spec): string {
  if (repair === undefined) return "off";
  const { after, replaceAfter, rebootOnly, outsideWindows } = repair;
  const then = rebootOnly ? "never replace" : `replace after another ${replaceAfter || after}`;
  return `reboot after ${after}, ${then}${
    outsideWindows ? ", also outside maintenance windows" : ""
  }`;
}

function timeOf(time: Timestamp | undefined): string | null {
  return timeOrNull(time ? timestampMs(time) : 0);
}

function windowData(window: MaintenanceWindow, nowMs: number) {
  const opening = findOpening(window, nowMs);
  return {
    cron: window.cron,
    timeZone: window.timeZone || "UTC",
    durationSeconds: parseDuration(window.duration),
    opens: timeOrNull(opening?.fromMs ?? 0),
    closes: timeOrNull(opening?.toMs ?? 0),
  };
}

function ruleData({ repair }: Spec) {
  if (repair === undefined) return null;
  const { after, replaceAfter, rebootOnly, outsideWindows } = repair;
  return {
    afterSeconds: parseDuration(after),
    replaceAfterSeconds: rebootOnly ? null : parseDuration(replaceAfter || after),
    outsideWindows,
  };
}

/** The stored global pause, which may have ended. Not every role may read it. */
async function findGlobalPause(state: State): Promise<MaintenancePause | undefined> {
  const pauses = await findResources(state, GlobalPause).catch((error) => {
    if (codeOf(error) !== "permissionDenied") throw error;
  });
  return pauses?.[0]?.spec.pause;
}

/** Whether disruptive operations may start, and which changes are running or pending. */
export async function describeMaintenance(
  state: State,
  cluster: string,
  rules: Awaitable<Spec>,
): Promise<Description> {
  const [spec, globalPause, { members, nameOf }, slots] = await Promise.all([
    rules,
    findGlobalPause(state),
    readMembers(state, cluster),
    readSlots(state, cluster),
  ]);
  const nowMs = Date.now();
  const hold = findHold({ maintenance: spec, globalPause }, "request", { nowMs });
  const busy = slots.flatMap((each) => each?.spec.slots ?? []).map(({ machine }) => machine);
  const pending = members.filter(({ spec }) => !spec.configUpToDate).map(({ metadata }) =>
    metadata.id
  );
  const listed = (ids: readonly string[]): string => listedNames(ids.map(nameOf), MAX_NAMES);
  const openMs = spec.openUntil === undefined ? 0 : timestampMs(spec.openUntil);
  const { reason = "", until, except = [] } = spec.pause ?? {};
  const data = {
    cluster,
    disruptionsAllowed: hold === undefined,
    reason: hold?.blocker.message ?? "",
    pause: hold?.kind === "pause" ? { reason, until: timeOf(until), except } : null,
    inProgress: busy,
    pending,
    windows: spec.windows.map((window) => windowData(window, nowMs)),
    openUntil: timeOrNull(openMs > nowMs ? openMs : 0),
    trialSeconds: trialMsOf(spec) / 1000,
    controlPlaneWatchSeconds: controlPlaneWatchMsOf(spec) / 1000,
    skippedProbes: spec.skippedProbes,
    repair: ruleData(spec),
  };
  const rows: (readonly [string, string])[] = [
    ["except", hold?.kind === "pause" ? listed(spec.pause?.except ?? []) : ""],
    ["in progress", listed(busy)],
    ["changes pending", listed(pending)],
    ...spec.windows.map((window) => ["window", windowText(window, nowMs)] as const),
    ["one-time window", openMs > nowMs ? `until ${printTime(openMs)}` : ""],
    ["try mode timeout", trialMsOf(spec) === 0 ? "off" : printDuration(trialMsOf(spec) / 1000)],
    ["stabilization period", printDuration(controlPlaneWatchMsOf(spec) / 1000)],
    ["skipped probes", spec.skippedProbes.join(", ")],
    ["auto-repair", ruleText(spec)],
  ];
  const lines = rows.filter(([, text]) => text !== "")
    .map(([name, text]) => `  ${name.padEnd(22)}${oneLine(text)}\n`);
  const verdict = hold?.blocker.message ?? "disruptive operations are allowed";
  return { data, text: `cluster ${cluster}: ${verdict}\n${lines.join("")}` };
}

/** The auto-repair settings, the unhealthy machines and past repairs. */
export async function describeRepairs(
  state: State,
  cluster: string,
  rules: Awaitable<Spec>,
): Promise<Description> {
  const [spec, stored] = await Promise.all([
    rules,
    findResource(state, ClusterRepairStatus, cluster),
  ]);
  const status = spec.repair && stored;
  const { cases = [], events = [], reason = "" } = status?.spec ?? {};
  const data = {
    cluster,
    repair: ruleData(spec),
    reason,
    machines: cases.map(({ machine, step, waiting }) => ({ machine, step, waiting })),
    events: events.map(({ time, machine, what, reason }) => (
      { time: timeOf(time), machine, event: what, reason }
    )),
  };
  let text = `auto-repair of cluster ${cluster}: ${ruleText(spec)}\n`;
  if (status === undefined) return { data, text };
  const { nameOf } = await readMembers(state, cluster);
  for (const { machine, step, waiting } of cases) {
    text += `  ${nameOf(machine)} (${step}): ${oneLine(waiting)}\n`;
  }
  if (reason !== "") text += `  ${oneLine(reason)}\n`;
  if (events.length === 0) return { data, text };
  const rows = events.map(({ time, machine, what, reason }) => [
    time === undefined ? "" : printTime(timestampMs(time)),
    nameOf(machine),
    what,
    oneLine(reason),
  ]);
  const table = createTable(["TIME", "MACHINE", "EVENT", "REASON"], { bold: false });
  return { data, text: `${text}\n${table.render(rows)}` };
}
