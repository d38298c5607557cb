// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Decides which entries of an operator's private journal belong to a run. Two inventories may use
 * one name for different machines, and a machine may get a new address.
 *
 * @module
 */

import { shortHash } from "../../soulstack/destiny/plan/fingerprint.ts";
import { WHOLE_RUN } from "../../soulstack/destiny/plan/journal_entry.ts";
import { KEEPER } from "../../soulstack/destiny/plan/results.ts";
import { hashAddress } from "./host_records.ts";
import type { Origin, StoredEntry } from "./journal_format.ts";

/** Standard input and pipes have no path that a later run could recognize. */
function resolveInventory(paths: readonly string[]): string {
  try {
    return [...new Set(paths.map((path) => Deno.realPathSync(path)))].sort().join(", ");
  } catch {
    return "";
  }
}

export function originOf(
  hosts: readonly { name: string; address?: string; route?: string }[],
  inventories: readonly string[] = [],
): Origin {
  const addresses = hosts.map((
    { name, address, route = "" },
  ) => [name, hashAddress(name, address) + shortHash(route)]);
  return { inventory: resolveInventory(inventories), addresses: Object.fromEntries(addresses) };
}

function isOfWholeRun(owner: string): boolean {
  return owner === KEEPER || owner === WHOLE_RUN;
}

function belongsTo(run: Origin, owner: string, stored: Origin = run): boolean {
  if (!isOfWholeRun(owner) && !Object.hasOwn(run.addresses, owner)) return false;
  if (run.inventory !== "" && run.inventory === stored.inventory) return true;
  // 0.4.0 has stored no route.
  const isSame = (sid: string) =>
    run.addresses[sid]?.startsWith(stored.addresses[sid] ?? "-") === true;
  return isOfWholeRun(owner)
    ? [run, stored].some(({ addresses }) => Object.keys(addresses).every(isSame))
    : isSame(owner);
}

/** Separates the entries of a run's machines from those of other machines. */
export function splitByOrigin(
  stored: readonly StoredEntry[],
  run: Origin,
): { own: StoredEntry[]; others: StoredEntry[] } {
  const select = (isOwn: boolean) =>
    stored.map((entry) => ({
      ...entry,
      hosts: entry.hosts.filter((sid) => belongsTo(run, sid, entry.origin) === isOwn),
    })).filter(({ hosts }) => hosts.length > 0);
  return { own: select(true), others: select(false) };
}

export function withOrigin(entry: StoredEntry, run: Origin): StoredEntry {
  const addresses = entry.hosts.some(isOfWholeRun)
    ? run.addresses
    : Object.fromEntries(entry.hosts.map((sid) => [sid, run.addresses[sid] ?? ""]));
  return { ...entry, origin: { ...run, addresses } };
}
