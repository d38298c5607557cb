// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The faults that need no baseline. The health gate fails a change that adds one, and
 * `controllers/safety/problems/` reports them at any other time.
 *
 * @module
 */

import type { Reason } from "../../../lib/base/reason.ts";
import { RuntimeMachineStage as Stage } from "../../../proto/gen/talos/resource/enums_pb.ts";
import { LastingReason } from "../../../resources/reasons/lasting.ts";
import type { TalosOutcomes } from "../../../talos/outcomes.ts";
import type { PendingService } from "../../../talos/services.ts";
import type { LiveStatus } from "../../shared/live_status.ts";

/** A fault of one condition, diagnostic, volume or service. */
export interface MachineFault {
  readonly item: string;
  readonly reason: Reason;
  /** A normal boot shows the same for a moment. */
  readonly isStarting?: boolean;
}

/** The faults for the conditions of a Node, such as `DiskPressure`. */
export function pressureFaults(conditions: readonly string[]): MachineFault[] {
  return conditions.map((item) => ({
    item,
    reason: LastingReason.NodePressure(item),
    isStarting: item === "NetworkUnavailable",
  }));
}

/** The faults for Talos's diagnostics. */
export function diagnosticFaults(diagnostics: TalosOutcomes["diagnostics"]): MachineFault[] {
  return diagnostics.map(({ id, message }) => ({
    item: id,
    reason: LastingReason.TalosDiagnostic(id, message),
  }));
}

/** Whether Talos is still booting, although none of its readiness conditions says why. */
export function waitsForServices(live: LiveStatus | undefined): boolean {
  return live?.stage === Stage.MACHINE_STAGE_BOOTING && live.status?.ready === true;
}

/** The faults for the services that a boot waits for. */
export function serviceFaults(services: readonly PendingService[]): MachineFault[] {
  return services.map(({ id, message }) => ({
    item: id,
    reason: LastingReason.BootWaitsForService(`service ${id}: "${message}"`),
    isStarting: true,
  }));
}
