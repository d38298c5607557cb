// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the free machines for `cluster create`, and chooses the versions that suit them. @module */

import { compareNames } from "../../../lib/base/words.ts";
import type { Resource } from "../../../lib/cosi/resource.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { MachineSetNode } from "../../../resources/cluster/machine_set.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import type { Inventory } from "../../../resources/templates/free_machines.ts";
import { MachineStatus } from "../../../resources/machine/machine.ts";
import { defaultTalosVersion, matchVersion } from "../../../resources/talos/default_versions.ts";
import { howToOffer } from "../../../resources/kubernetes/kubernetes_release.ts";
import { whyNoKubernetesOn } from "../../../resources/talos/compatibility.ts";
import { OfferedTalosVersion } from "../../../resources/talos/talos_version.ts";
import { ask, type Server } from "../answers.ts";
import { adviseOnTalosOffer } from "../../../resources/talos/talos_release.ts";

type Status = Resource<typeof MachineStatus>;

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
  const talos = matchVersion(
    "Talos",
    given.talos ?? best,
    ids,
    (wanted) => adviseOnTalosOffer(wanted, ids),
  );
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
