// SPDX-License-Identifier: AGPL-3.0-or-later

/** The labels and colors of the statuses of hosts, incarnations, runs, tasks and batch jobs. @module */

import { Badge, type Tone } from "../../core/parts/badge.tsx";
import { capitalize } from "../../core/text/format.ts";
import type { Incarnation } from "../api/replies.ts";

const STATUSES: ReadonlyMap<string, readonly [Tone, string?]> = new Map(
  Object.entries<readonly [Tone, string?]>({
    connected: ["running", "Online"],
    disconnected: ["attention", "Offline"],
    ssh: ["free", "SSH"],
    expired: ["attention"],
    ready: ["running"],
    applying: ["free", "Running"],
    running: ["free"],
    error_locked: ["attention", "Locked"],
    migration_failed: ["attention"],
    drift: ["changing", "Drifted"],
    drifted: ["changing"],
    clean: ["running"],
    unchecked: ["attention"],
    destroying: ["free"],
    destroy_failed: ["attention"],
    success: ["running", "Succeeded"],
    succeeded: ["running"],
    failed: ["attention"],
    partial_failed: ["attention", "Partly failed"],
    cancelled: ["offline", "Canceled"],
    orphaned: ["attention"],
    no_match: ["offline", "No tasks"],
    ok: ["running", "OK"],
    changed: ["changing"],
    would_change: ["changing"],
    timed_out: ["attention"],
    active: ["running"],
  }),
);

export function toneOf(status: string): Tone {
  return STATUSES.get(status)?.[0] ?? "offline";
}

export function labelOf(status: string): string {
  return STATUSES.get(status)?.[1] ?? capitalize(status.replaceAll("_", " "));
}

/** A batch job or a target that checked for drift has succeeded only if it is clean. */
export function jobStatusOf(
  { status, drift }: { status: string; drift?: string | undefined },
): string {
  return status === "succeeded" ? drift ?? status : status;
}

/** An incarnation whose last drift check was incomplete is not known to be ready. */
export function incarnationStatusOf({ status, drift_check }: Incarnation): string {
  return status === "ready" && drift_check === "unchecked" ? drift_check : status;
}

/** The options of a filter by status. */
export function statusOptions(statuses: readonly string[]): { value: string; label: string }[] {
  return [
    { value: "", label: "All" },
    ...statuses.map((value) => ({ value, label: labelOf(value) })),
  ];
}

export function Status({ value, pill = false }: { value: string; pill?: boolean }) {
  return <Badge tone={toneOf(value)} pill={pill}>{labelOf(value)}</Badge>;
}
