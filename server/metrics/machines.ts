// SPDX-License-Identifier: AGPL-3.0-or-later

/** Defines the metric that counts machines by state. @module */

import type { Registry } from "prom-client";
import type { Clock } from "../../lib/base/clock.ts";
import { MachineState } from "../../proto/gen/batuta/view_pb.ts";
import type { Fleet, Lease } from "../view/fleet/table.ts";
import { scrapedGauge } from "./scraped_gauge.ts";

const LABELS = [
  [MachineState.RUNNING, "running"],
  [MachineState.CHANGING, "changing"],
  [MachineState.NEEDS_YOU, "action_required"],
  [MachineState.OFFLINE, "offline"],
  [MachineState.FREE, "free"],
] as const;

/** Changed rows are rebuilt after this delay, so that a scrape finds few of them. */
const REFRESH_MS = 2_000;

/** Counts the rows of the machine table. The first scrape builds the table. */
export function machineMetrics(
  registry: Registry,
  fleet: Fleet,
  { clock, signal }: { readonly clock: Clock; readonly signal: AbortSignal },
  isResynced: () => boolean,
): void {
  let lease: Lease | undefined;
  const refreshLater = async (): Promise<void> => {
    await clock.sleep(REFRESH_MS, signal);
    // The next scrape repeats a failure, and reports it.
    if (!signal.aborted) await lease?.refresh().catch(() => {});
  };
  scrapedGauge(registry, {
    name: "batuta_machines",
    help: "Machines by state: running, changing, action_required, offline or free",
    labelNames: ["state"],
  }, async (add) => {
    if (signal.aborted) return;
    lease ??= fleet({ wake: () => void refreshLater() });
    const counts: number[] = [];
    for (const { state } of (await lease.refresh()).values()) {
      counts[state] = (counts[state] ?? 0) + 1;
    }
    for (const [state, label] of LABELS) {
      const count = counts[state] ?? 0;
      if (count > 0 || state !== MachineState.NEEDS_YOU || isResynced()) add(count, label);
    }
  });
}
