// SPDX-License-Identifier: AGPL-3.0-or-later

/** The config patches and manifests of a new cluster, as lists that the form edits. @module */

import type { ManifestItem, PatchItem } from "../../../resources/templates/model.ts";
import { type ClusterDraft, membersOf, titleOfSet, withCluster, withSet } from "./cluster_draft.ts";

/** A patch or a manifest. */
export type Item = PatchItem & ManifestItem;

/** The items of the cluster, a set or a machine. */
export interface ItemList {
  /** Stays the same while items change. */
  readonly key: string;
  readonly title: string;
  readonly items: readonly Item[];
  replace(items: readonly Item[]): ClusterDraft;
}

/** The lists of patches, in the order in which they apply. */
export function patchListsOf(draft: ClusterDraft, nameOf: (id: string) => string): ItemList[] {
  const members = membersOf(draft);
  const described = new Set(draft.machines.map(({ name }) => name));
  const machines = [
    ...draft.machines,
    ...members.keys().filter((name) => !described.has(name))
      .map((name): ClusterDraft["machines"][number] => ({ kind: "Machine", name })),
  ];
  return [
    {
      key: "cluster",
      title: "All machines",
      items: draft.cluster.patches ?? [],
      replace: (patches) => withCluster(draft, { patches }),
    },
    ...draft.sets.map((set, at): ItemList => ({
      key: `set ${at}`,
      title: titleOfSet(set),
      items: set.patches ?? [],
      replace: (patches) => withSet(draft, at, { patches }),
    })),
    ...machines.flatMap((machine, at): ItemList[] =>
      !members.has(machine.name ?? "") ? [] : [{
        key: `machine ${at}`,
        title: `Machine ${nameOf(machine.name ?? "")}`,
        items: machine.patches ?? [],
        replace: (patches) => ({
          ...draft,
          machines: machines.with(at, { ...machine, patches })
            .filter((each) => Object.keys(each).length > 2),
        }),
      }]
    ),
  ];
}

const NETWORK_SETTING =
  /^[^#\n]*\b(?:(?:cni|podSubnets|serviceSubnets)"?:|Kube(?:FlannelCNI|Proxy)Config)/m;

/** The names of the patches that set the CNI or a subnet. They apply after the form's fields. */
export function findNetworkPatches(draft: ClusterDraft): string[] {
  return patchListsOf(draft, String).flatMap(({ items }) => items)
    .filter(({ inline = "" }) => NETWORK_SETTING.test(inline))
    .map(({ name, idOverride = "" }) => name || idOverride);
}

/** The only list of manifests. */
export function manifestListOf(draft: ClusterDraft): ItemList {
  const { kubernetes } = draft.cluster;
  return {
    key: "cluster",
    title: "Cluster",
    items: kubernetes?.manifests ?? [],
    replace: (manifests) => withCluster(draft, { kubernetes: { ...kubernetes, manifests } }),
  };
}
