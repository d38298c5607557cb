// SPDX-License-Identifier: AGPL-3.0-or-later

/** Picks free machines for `cluster create` and `cluster scale`, and the versions that suit them. @module */

import { CodedError } from "../../../base/errors.ts";
import { compareNames } from "../../../base/words.ts";
import type { Resource } from "../../../cosi/resource.ts";
import { labelsMatch } from "../../../cosi/state/label_query.ts";
import { findResources } from "../../../cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set_node.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { whyCannotInstall } from "../../../resources/machine/can_install.ts";
import { MachineStatus } from "../../../resources/machine/machine_status.ts";
import { talosOf } from "../../../resources/talos/compatibility.ts";
import { defaultTalosVersion, newestFirst } from "../../../resources/talos/default_versions.ts";
import { howToOffer } from "../../../resources/kubernetes/kubernetes_release.ts";
import { whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { ask, type Server } from "../answers.ts";
import { readSelector } from "../usage.ts";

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

/** Reads the machines and the offered versions. */
export async function readInventory({ state, channel }: Server): Promise<Inventory> {
  const [machines, nodes, offers] = await Promise.all([
    findResources(state, MachineStatus),
    findResources(state, MachineSetNode),
    findResources(state, OfferedTalosVersion),
  ]);
  const unavailable = new Map<string, string>();
  for await (const update of ask(channel, { case: "fleet", value: {} })) {
    if (update.case !== "fleet") continue;
    const { ids, strings, unavailable: reasons } = update.value;
    ids.forEach((id, at) => unavailable.set(id, strings[reasons[at] ?? 0] ?? ""));
  }
  const nameOf = ({ spec }: Status): string => spec.network?.hostname ?? "";
  return {
    machines: machines.sort((a, b) => compareNames(nameOf(a), nameOf(b))),
    clusters: new Map(
      nodes.map(({ metadata }) => [metadata.id, metadata.labels[LABEL_CLUSTER] ?? ""]),
    ),
    unavailable,
    offers,
  };
}

function listMatching({ machines }: Inventory, selectors: readonly string[]): readonly Status[] {
  const queries = selectors.map(readSelector);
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
  /** Such as "workers". */
  readonly role: string;
}

/**
 * Picks machines that are not in `taken`, and adds them to it.
 *
 * @throws CodedError `failedPrecondition` that counts the other machines by cause.
 */
export function pickFree(
  inventory: Inventory,
  { count, selector, talos, role }: Demand,
  taken: Set<string>,
): string[] {
  const offer = inventory.offers.find(({ metadata }) => metadata.id === talos);
  const matching = listMatching(inventory, selector === undefined ? [] : [selector]);
  const byCause = Map.groupBy(
    matching,
    (machine) =>
      taken.has(machine.metadata.id)
        ? "already chosen by this command"
        : inventory.unavailable.get(machine.metadata.id) ||
          offer && whyCannotInstall(machine, talosOf(offer)) || "free",
  );
  const picked = (byCause.get("free") ?? []).slice(0, count).map(({ metadata }) => metadata.id);
  if (picked.length === count) {
    for (const id of picked) taken.add(id);
    return picked;
  }
  const causes = [...byCause].map(([cause, { length }]) => `${length} ${cause}`).join(", ");
  const reason = selector === undefined
    ? causes && `machines: ${causes}`
    : causes && `machines that match "${selector}": ${causes}`;
  throw new CodedError(
    "failedPrecondition",
    `Cannot find ${count} free machine${count === 1 ? "" : "s"} for ${role} (${
      reason ||
      (selector === undefined ? "no machine has joined" : `no machine matches "${selector}"`)
    }); see "batuta ctl machine list"`,
  );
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

/** Finds a version, or the newest patch release of a minor version such as `1.34`. */
function matchVersion(
  name: string,
  word: string,
  offered: readonly string[],
  adviceOf = (_wanted: string) => "",
): string {
  const wanted = word.trim().replace(/^v/i, "");
  const found = offered.includes(wanted)
    ? wanted
    : newestFirst(offered).find((version) => wanted === "" || version.startsWith(`${wanted}.`));
  if (found !== undefined) return found;
  throw new CodedError(
    "failedPrecondition",
    `Cannot use ${name} ${wanted || "in any version"}: the server offers ${
      newestFirst(offered).slice(0, 20).join(", ") || "none; set talosVersions in its configuration"
    }${adviceOf(wanted)}`,
  );
}

/**
 * Chooses the versions of a new cluster. By default, Talos is the offered version that most of the
 * candidates run, which needs no upgrade, and Kubernetes is the newest that it supports.
 */
export function chooseVersions(
  { offers }: Inventory,
  candidates: readonly Status[],
  given: { readonly talos?: string; readonly kubernetes?: string },
): { talos: string; kubernetes: string } {
  const ids = offers.map(({ metadata }) => metadata.id);
  const best = defaultTalosVersion(offers, candidates.map(({ spec }) => spec.talosVersion));
  const talos = matchVersion("Talos", given.talos ?? best, ids);
  const supported = offers.find(({ metadata }) => metadata.id === talos)?.spec
    .compatibleKubernetesVersions ?? [];
  return {
    talos,
    kubernetes: matchVersion(
      `Talos ${talos} with Kubernetes`,
      given.kubernetes ?? "",
      supported,
      (wanted) => `; ${whyNoKubernetesOn(talos, wanted) ?? howToOffer(wanted)}`,
    ),
  };
}
