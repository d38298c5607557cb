// SPDX-License-Identifier: AGPL-3.0-or-later

/** Describes the action, the targets and the timing of a schedule. @module */

import { count, formatList } from "../../core/text/format.ts";
import type { Cadence, Timing } from "../api/replies.ts";

/** The units of an interval, in seconds. */
export const UNITS = { day: 86_400, hour: 3_600, minute: 60, second: 1 };

/** Expresses an interval in the largest unit that divides it. */
export function splitInterval(seconds: number): [amount: number, unit: string] {
  const [unit, size] = Object.entries(UNITS).find(([, size]) => seconds % size === 0) ??
    ["second", 1];
  return [seconds / size, unit];
}

export function describeTiming({ cron_expr, time_zone, interval_seconds = 0 }: Timing): string {
  if (cron_expr !== undefined) return `${cron_expr} (${time_zone})`;
  const [amount, unit] = splitInterval(interval_seconds);
  return `Every ${amount === 1 ? unit : count(amount, unit)}`;
}

export function describeAction({ kind, scenario_name, destiny, module, dry_run }: Cadence): string {
  if (kind === "drift") return "Drift check";
  const name = scenario_name
    ? `Scenario ${scenario_name}`
    : destiny
    ? `Destiny ${destiny}`
    : `Command ${module}`;
  return dry_run ? `${name} (check mode)` : name;
}

export function targetsHosts(kind: string): boolean {
  return kind === "command" || kind === "push";
}

export function describeTarget(
  { kind, target: { sids, incarnations, service, coven }, is_scoped, run_as_aid }: Cadence,
): string {
  const text = [
    formatList(sids ?? incarnations ?? []),
    service && `Service ${service}`,
    coven?.length && `Coven ${coven.join(" and ")}`,
  ].filter(Boolean).join(", ") || (targetsHosts(kind) ? "All hosts" : "All incarnations");
  return is_scoped && !sids && !incarnations ? `${text} in the scope of ${run_as_aid}` : text;
}
