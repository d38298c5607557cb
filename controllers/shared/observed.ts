// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The condition "observed since this start".
 *
 * After a start, a machine without a session may be dead, or only waiting for its turn in the
 * server. No timer can tell which, because the wait grows with the fleet. A machine is observed
 * once this process has reached it or has given up. Until then its stored status stands, and
 * nothing may treat it as dead.
 *
 * The unchanged items of a large fleet wait for the sessions, unless their controller declares
 * `isEager`.
 *
 * @module
 */

import { derived, type FactsOf, lookup, one, readInputs } from "../../lib/cosi/inputs.ts";
import type { Reader } from "../../lib/cosi/reader.ts";
import { ClusterMachine } from "../../resources/cluster/cluster_machine.ts";
import { LABEL_CLUSTER } from "../../resources/labels.ts";
import { Machine } from "../../resources/machine/machine.ts";
import { TalosSessionStatus } from "../../resources/talos/talos_session.ts";

const INPUTS = { machine: one(Machine), session: one(TalosSessionStatus) };

/** Whether a machine is observed. A session status is ephemeral, so it comes from this process. */
export function isObserved({ machine, session }: FactsOf<typeof INPUTS>): boolean {
  return machine?.spec.connected !== true || session?.spec.reconnecting === false;
}

/** Whether the machine with the primary's ID is observed. */
export const OBSERVED = derived(INPUTS, isObserved);

/** Lets a `gather` call {@linkcode findUnobserved}. It causes no reconcile, so the caller polls. */
export const OBSERVED_SOURCES = lookup(ClusterMachine, Machine, TalosSessionStatus);

/** The IDs of the machines that are not observed yet: of one cluster, or of the whole fleet. */
export async function findUnobserved(
  reader: Reader<typeof ClusterMachine | typeof Machine | typeof TalosSessionStatus>,
  cluster?: string,
): Promise<string[]> {
  const machines = cluster === undefined
    ? await reader.list(Machine)
    : await reader.list(ClusterMachine, { labels: { [LABEL_CLUSTER]: cluster } });
  const unobserved = [];
  for (const machine of machines) {
    if (!isObserved(await readInputs(INPUTS, machine, reader))) {
      unobserved.push(machine.metadata.id);
    }
  }
  return unobserved;
}
