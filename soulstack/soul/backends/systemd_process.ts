// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the state and the log of a systemd unit's main process. @module */

import { type Host, runChecked, runUnchecked, withoutCredentials } from "../host/host.ts";
import { findProgram } from "../host/programs.ts";
import type { UnitProcess } from "./unit_stability.ts";

const PROPERTIES =
  "Id,ActiveState,SubState,LoadState,NeedDaemonReload,FragmentPath,NRestarts,ActiveEnterTimestamp,TriggeredBy";
const LOG_LINES = 10;
const MAX_LINE_LENGTH = 1000;

type Properties = (key: string) => string;

export async function showUnit(host: Host, name: string): Promise<Properties> {
  const command = ["systemctl", "--no-ask-password", "show", "-p", PROPERTIES, "--", name];
  const shown = await runChecked(host, command, { env: { TZ: "UTC" } });
  return (key) => new RegExp(`^${key}=(.*)`, "m").exec(shown)?.[1] ?? "";
}

function phaseOf(field: Properties): UnitProcess["phase"] {
  const [state, substate] = [field("ActiveState"), field("SubState")];
  if (!field("Id").endsWith(".service") || substate === "exited") return "none";
  if (substate.includes("auto-restart")) return "crashed";
  if (state === "active" || state === "reloading") return "running";
  if (state === "failed") return "failed";
  return state === "inactive" ? "exited" : "changing";
}

export function processOf(field: Properties): UnitProcess {
  const [, day, time] = /(\d{4}-\d\d-\d\d) (\d\d:\d\d:\d\d)/.exec(field("ActiveEnterTimestamp")) ??
    [];
  return {
    phase: phaseOf(field),
    restarts: Number(field("NRestarts")) || 0,
    // systemctl prints whole seconds, so the latest possible time is taken.
    startedMs: day === undefined ? Infinity : Date.parse(`${day}T${time}.999Z`),
  };
}

/** Returns the last lines of a unit's log. A long line is omitted, since a cut secret is not masked. */
export async function readUnitLog(host: Host, name: string): Promise<string[]> {
  if (!findProgram("journalctl")) return [];
  const id = (await showUnit(host, name))("Id");
  const command = ["journalctl", "--quiet", "--output=cat", `--lines=${LOG_LINES}`, `--unit=${id}`];
  const lines = withoutCredentials((await runUnchecked(host, command)).stdout).split("\n");
  return lines.filter((line) => line !== "" && line.length <= MAX_LINE_LENGTH).slice(-LOG_LINES);
}
