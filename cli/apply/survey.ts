// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the nodes and the traces of earlier runs, once no other run can change them. @module */

import { LOST_MS } from "../../controllers/safety/timers.ts";
import { formatError } from "../../lib/base/errors.ts";
import { hasUnfinishedChange, unreachable } from "../ctl/adoption/nodes.ts";
import { namesOf } from "./effects.ts";
import { attempt, pause, refused, type Timing, waitUntil } from "./ending.ts";
import { awaitExpiry, readLease } from "./lease.ts";
import { isMarked, type Leftover, listLeftovers } from "./marks.ts";
import type { ApplyPorts, ClusterRecords, Inspection, StoredLease, StoredNode } from "./ports.ts";

/** Longer than the default try mode, and than the shutdown of a node that has begun to reboot. */
const UNSTEADY_MS = 3 * 60_000;
const POLL_MS = 2_000;

/** What earlier runs have stored. */
export interface Traces {
  readonly lease: StoredLease;
  readonly marked: readonly StoredNode[];
}

/** The starting point of a run. */
export interface Survey extends Inspection {
  /** A text says why the Kubernetes API does not have it. */
  readonly lease: StoredLease | string;
  readonly leftovers: readonly Leftover[];
}

type Ports = Pick<ApplyPorts, "inspect" | "terminal">;

/**
 * Waits until the Lease is free or has expired. A text says why the Kubernetes API does not answer.
 *
 * @throws Ending if another run is alive.
 */
export async function readTraces(
  records: ClusterRecords,
  timing: Timing,
  onHeld: ((holder: string) => void) | undefined,
): Promise<Traces | string> {
  const traces = await attempt((async () => {
    const first = await readLease(records);
    if (first.holder !== "") onHeld?.(first.holder);
    const lease = onHeld ? await awaitExpiry(records, first, timing) : first;
    return { lease, marked: (await records.listNodes()).filter(isMarked) };
  })());
  return traces instanceof Error ? formatError(traces) : traces;
}

/** How long to wait for the calls of a dead run to take effect; 0 if they have. */
function timeoutFor({ nodes, failures }: Inspection, marked: readonly StoredNode[]): number {
  const answered = new Set(nodes.map(({ nodename }) => nodename));
  if (failures.length > 0 && marked.some(({ name }) => !answered.has(name))) return LOST_MS;
  const isUnsteady = listLeftovers(nodes, marked).some(({ id, mark }) =>
    nodes.some((node) =>
      node.id === id && (hasUnfinishedChange(node) || mark?.boot === node.boot && !node.isReady)
    )
  );
  return isUnsteady ? UNSTEADY_MS : 0;
}

/**
 * @param apiMs How long to wait for the Kubernetes API, which a killed run may have restarted.
 * @throws Ending or CodedError if a run cannot start. A dry run waits for nothing.
 */
export async function surveyCluster(
  ports: Ports,
  timing: Timing,
  { isDryRun, apiMs }: { readonly isDryRun: boolean; readonly apiMs: number },
): Promise<Survey> {
  const { print } = ports.terminal;
  let seen = await ports.inspect();
  let hasWaited = false;
  const announce = (text: string): void => {
    hasWaited = true;
    print(text);
  };
  const onHeld = (holder: string) =>
    announce(`Waiting to see whether the run of ${holder} is alive.`);
  const read = () => readTraces(seen.records, timing, isDryRun ? undefined : onHeld);
  let traces = await read();
  if (typeof traces === "string" && !isDryRun && apiMs > 0) {
    announce("Waiting for the Kubernetes API. If the files repair it, add --no-lease.");
    await waitUntil(
      timing,
      apiMs,
      async () => typeof (traces = await read()) !== "string",
      POLL_MS,
    );
  }
  const marked = typeof traces === "string" ? [] : traces.marked;
  const inspectAgain = async (): Promise<void> => {
    const next = await attempt(ports.inspect());
    seen = next instanceof Error ? { ...seen, nodes: [], failures: [formatError(next)] } : next;
  };
  if (hasWaited) await inspectAgain();
  const startMs = timing.clock.nowMs();
  const waits = (): boolean =>
    !isDryRun && timing.clock.nowMs() - startMs < timeoutFor(seen, marked);
  if (waits()) print(`Waiting for ${namesOf(marked)}, which an unfinished run has changed.`);
  while (waits()) {
    await pause(timing, POLL_MS);
    await inspectAgain();
  }
  if (seen.failures.length > 0) throw unreachable(seen.failures);
  const staged = seen.nodes.filter(hasUnfinishedChange);
  if (staged.length > 0) {
    throw refused(
      `${namesOf(staged)} has a staged configuration or is in try mode. Wait for the end of try ` +
        'mode, reboot the node, or replace that configuration with "talosctl apply-config".',
    );
  }
  const lease = typeof traces === "string" ? traces : traces.lease;
  return { ...seen, lease, leftovers: listLeftovers(seen.nodes, marked) };
}
