// SPDX-License-Identifier: AGPL-3.0-or-later

/** Picks free machines for a new cluster, or for a machine set that grows. @module */

import { CodedError } from "../../lib/base/errors.ts";
import type { Resource } from "../../lib/cosi/resource.ts";
import { labelsMatch } from "../../lib/cosi/state/label_query.ts";
import { parseNewSelector } from "../../lib/cosi/state/label_selector.ts";
import {
  domainSizesOf,
  machineDomainOf,
  type Spread,
  takeEvenly,
} from "../cluster/failure_domains.ts";
import { talosOf } from "../talos/compatibility.ts";
import type { OfferedTalosVersion } from "../talos/talos_version.ts";
import { adviseOnMedia, whyCannotInstall } from "../machine/can_install.ts";
import { findFilterSyntax, labelsInUse } from "../machine/class_selector.ts";
import type { MachineStatus } from "../machine/machine.ts";
import { namesOfMachine, plainName } from "../machine/machine_names.ts";
import { parseMachineId } from "../../lib/base/ids.ts";
import { findNearest } from "../../lib/base/nearest.ts";

type Status = Resource<typeof MachineStatus>;
type Offer = Resource<typeof OfferedTalosVersion>;

/** The machines and versions from which a command chooses. */
export interface Inventory {
  /** Sorted by hostname. */
  readonly machines: readonly Status[];
  /** The cluster of each machine that is in a machine set. */
  readonly clusters: ReadonlyMap<string, string>;
  /** The server's reason why a machine is not free, worded to follow a count; empty if it is. */
  readonly unavailable: ReadonlyMap<string, string>;
  readonly offers: readonly Offer[];
}

function listMatching({ machines }: Inventory, selectors: readonly string[]): readonly Status[] {
  const queries = selectors.map(parseNewSelector);
  return machines.filter(({ metadata }) =>
    queries.length === 0 || labelsMatch(queries, metadata.labels)
  );
}

/** The free machines that match any of the selectors; without selectors, all of them. */
export function listFree(inventory: Inventory, selectors: readonly string[]): Status[] {
  return listMatching(inventory, selectors).filter(({ metadata }) =>
    !inventory.unavailable.get(metadata.id)
  );
}

/** A request for free machines. */
export interface Demand {
  readonly count: number;
  readonly selector: string | undefined;
  /** The cluster's Talos version, as it is offered. */
  readonly talos: string;
  /** The version of the configurations of a cluster that exists. */
  readonly contract?: string | undefined;
  /** Such as "workers". */
  readonly role: string;
  /** Set if the cluster has failure domains. */
  readonly spread?: Spread | undefined;
}

/**
 * Picks machines that are not in `taken`, and adds them to it.
 *
 * @throws CodedError `failedPrecondition` that counts the other machines by cause.
 */
export function pickFree(
  inventory: Inventory,
  { count, selector, talos, contract, role, spread }: Demand,
  taken: Set<string>,
): string[] {
  const offer = inventory.offers.find(({ metadata }) => metadata.id === talos);
  const isInUse = labelsInUse(() => inventory.machines.map(({ metadata }) => metadata));
  const mistake = selector && findFilterSyntax(selector, isInUse);
  if (mistake) {
    throw new CodedError("invalidArgument", `Cannot read selector "${selector}": ${mistake}`);
  }
  const matching = listMatching(inventory, selector === undefined ? [] : [selector]);
  const byCause = Map.groupBy(
    matching,
    (machine) =>
      taken.has(machine.metadata.id)
        ? "already chosen by this command"
        : inventory.unavailable.get(machine.metadata.id) ||
          offer && whyCannotInstall(machine, talosOf(offer), contract) || "free",
  );
  const domainOf = ({ metadata }: Status) =>
    spread ? machineDomainOf(spread.label, metadata.labels) : "";
  const sizes = domainSizesOf(spread?.present ?? []);
  const picked = takeEvenly("join", byCause.get("free") ?? [], count, domainOf, sizes)
    .map(({ metadata }) => metadata.id);
  if (picked.length === count) {
    for (const id of picked) taken.add(id);
    return picked;
  }
  const causes = [...byCause].map(([cause, { length }]) => `${length} ${cause}`).join(", ");
  const hasOtherMedia = offer &&
    matching.some((machine) =>
      byCause.has(whyCannotInstall(machine, talosOf(offer), contract) ?? "")
    );
  const advice = hasOtherMedia ? `${adviseOnMedia(talosOf(offer))}, or ` : "";
  const reason = selector === undefined
    ? causes && `machines: ${causes}`
    : causes && `machines that match "${selector}": ${causes}`;
  throw new CodedError(
    "failedPrecondition",
    `Cannot find ${count} free machine${count === 1 ? "" : "s"} for ${role} (${
      reason ||
      (selector === undefined ? "no machine has joined" : `no machine matches "${selector}"`)
    }); ${advice}see "batuta ctl machine list"`,
  );
}

/** Replaces host names and addresses by UUIDs, for a client that may not list the free machines. */
export function findByName({ machines }: Inventory, words: readonly string[]): string[] {
  const byName = Map.groupBy(
    machines.flatMap(({ metadata: { id }, spec }) =>
      [...new Set([id, ...namesOfMachine(spec)])].map((name) => ({ name, id }))
    ),
    ({ name }) => name,
  );
  return words.map((word) => {
    if (parseMachineId(word) !== undefined) return word;
    const ids = byName.get(plainName(word))?.map(({ id }) => id) ?? [];
    if (ids.length === 1) return ids.join();
    const nearest = findNearest(word, machines.map(({ spec }) => spec.network?.hostname ?? ""));
    const reason = ids.length > 1
      ? `several machines have this name; use one of these UUIDs: ${ids.join(", ")}`
      : `no machine has this name${nearest ? `; did you mean "${nearest}"?` : ""}`;
    throw new CodedError("notFound", `Cannot find machine "${word}": ${reason}`);
  });
}

/** Refuses named machines that are in a cluster, or that are named twice. */
export function claimNamed(
  { clusters, machines }: Inventory,
  ids: readonly string[],
  taken: Set<string>,
): void {
  for (const id of ids) {
    const cluster = clusters.get(id);
    if (cluster !== undefined || taken.has(id)) {
      const name = machines.find(({ metadata }) => metadata.id === id)?.spec.network?.hostname;
      const reason = cluster === undefined ? "it is named twice" : `it is in cluster "${cluster}"`;
      throw new CodedError("failedPrecondition", `Cannot add machine "${name || id}": ${reason}`);
    }
    taken.add(id);
  }
}
