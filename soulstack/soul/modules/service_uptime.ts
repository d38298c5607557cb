// SPDX-License-Identifier: AGPL-3.0-or-later

/** Checks that a systemd service stays up after `core.service` has found or started it. @module */

import { systemClock } from "../../../lib/base/clock.ts";
import { parseDurationMs } from "../../destiny/modules/forms.ts";
import { processOf, readUnitLog, showUnit } from "../backends/systemd_process.ts";
import {
  RECOVERY_MS,
  type Stability,
  type UnitProcess,
  watchProcess,
} from "../backends/unit_stability.ts";
import { failure } from "../host/failure.ts";
import { checkFailureIsReal, type Host } from "../host/host.ts";

export interface UptimeCheck {
  readonly name: string;
  readonly minUptime: string | undefined;
  /** Whether the service may end without an error. */
  readonly mayExit: boolean;
  /** The state of the process, unless the task has changed it since. */
  readonly known: UnitProcess | undefined;
}

function describe(name: string, { verdict, restarts }: Stability): string {
  const count = `automatic restarts: ${restarts}`;
  if (verdict === "recovered") return `The service "${name}" runs, but exited recently (${count})`;
  if (verdict === "crashing") return `The service "${name}" does not stay up (${count})`;
  return `The service "${name}" has ${verdict} after its start`;
}

export async function checkUptime(
  host: Host,
  { name, minUptime, mayExit, known }: UptimeCheck,
): Promise<void> {
  const minUptimeMs = minUptime === undefined ? undefined : parseDurationMs(minUptime);
  if (minUptimeMs === 0) return;
  const read = async () => processOf(await showUnit(host, name));
  const stability = await watchProcess(known ?? await read(), read, {
    clock: systemClock,
    signal: host.signal,
    minUptimeMs,
    recoveryMs: RECOVERY_MS,
  });
  const { verdict } = stability;
  if (verdict === "stable" || verdict === "exited" && mayExit) return;
  const fault = describe(name, stability);
  if (verdict === "recovered") {
    return void host.warnings.add(`${fault}: see "journalctl -u ${name}"`);
  }
  checkFailureIsReal(host, fault);
  const log = await readUnitLog(host, name);
  throw failure(
    verdict === "crashing" ? "crash_loop" : "not_reached",
    [`${fault}: correct the cause, or set min_uptime to "0s" if it is meant to exit`, ...log].join(
      "\n",
    ),
  );
}
