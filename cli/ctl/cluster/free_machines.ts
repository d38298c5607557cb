// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the free machines for `cluster create`, and chooses the versions that suit them. @module */

import { compareNames } from "../../../lib/base/words.ts";
import type { Resource, ResourceType } from "../../../lib/cosi/resource.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import type { Channel } from "../../../lib/rpc/client.ts";
import { findResource, findResources, selectionOf } from "../../../lib/cosi/typed.ts";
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

/** The machines that a command may choose: these, and with `picks` all that are in no cluster. */
export interface Choice {
  readonly named: readonly string[];
  readonly picks: boolean;
}

async function readUnavailable(channel: Channel): Promise<Map<string, string>> {
  const unavailable = new Map<string, string>();
  for await (const update of ask(channel, { case: "fleet", value: {} })) {
    if (update.case !== "fleet") continue;
    const { ids, strings, unavailable: reasons } = update.value;
    ids.forEach((id, at) => unavailable.set(id, strings[reasons[at] ?? 0] ?? ""));
  }
  return unavailable;
}

async function findEach<T extends ResourceType>(state: State, type: T, ids: readonly string[]) {
  const found = await Promise.all(ids.map((id) => findResource(state, type, id)));
  return found.filter((each) => each !== undefined);
}

async function readCandidates(state: State, { named, picks }: Choice): Promise<Status[]> {
  const inNoCluster = { key: LABEL_CLUSTER, op: "exists", values: [], invert: true } as const;
  const lists = await Promise.all([
    findEach(state, MachineStatus, named),
    picks ? findResources(state, MachineStatus, selectionOf({}, [inNoCluster])) : [],
  ]);
  const byId = new Map(lists.flat().map((each) => [each.metadata.id, each]));
  return [...byId.keys()].sort().flatMap((id) => byId.get(id) ?? []);
}

/** Reads the offered versions, and the machines of a choice or else all. */
export async function readInventory({ state, channel }: Server, only?: Choice): Promise<Inventory> {
  const [machines, nodes, offers, unavailable] = await Promise.all([
    only ? readCandidates(state, only) : findResources(state, MachineStatus),
    only ? findEach(state, MachineSetNode, only.named) : findResources(state, MachineSetNode),
    findResources(state, OfferedTalosVersion),
    only?.picks === false ? new Map<string, string>() : readUnavailable(channel),
  ]);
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
