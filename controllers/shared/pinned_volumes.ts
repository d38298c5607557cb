// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the PersistentVolumes that only one node can use, for plans that wipe that node. @module */

import { create } from "@bufbuild/protobuf";
import type { KubernetesApi } from "../../adapters/kubernetes/api.ts";
import {
  affinityTermsOf,
  asText,
  asTrees,
  type KubernetesNode,
  matchesNodeTerm,
  readNode,
  type Tree,
  valueAt,
} from "../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../adapters/kubernetes/target.ts";
import { codeOf } from "../../lib/base/errors.ts";
import { listedNames } from "../../lib/base/words.ts";
import { lookup, type ReaderOf } from "../../lib/cosi/inputs.ts";
import { type PinnedVolume, PinnedVolumeSchema } from "../../proto/gen/batuta/disk_pb.ts";
import { ClusterMachineIdentity } from "../../resources/cluster/cluster_machine.ts";
import { ClusterVolumeStatus } from "../../resources/risk/cluster_volume_status.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "./kubernetes_target.ts";

/** The Kubernetes calls of this module. */
export type VolumePort = Pick<KubernetesApi, "list">;

/** The inputs of a controller that calls {@linkcode describePinnedVolumes}. */
export const PINNED_VOLUME_INPUTS = {
  ...KUBERNETES_TARGET_INPUTS,
  pinnedVolumes: lookup(ClusterMachineIdentity, ClusterVolumeStatus),
};

/** How long a plan waits for Kubernetes before it uses the stored volumes, in ms. */
const LOOKUP_MS = 3_000;
const MAX_NAMED = 20;

/** The volumes whose node affinity matches exactly one of the nodes. */
export function findPinnedVolumes(
  volumes: readonly Tree[],
  nodes: readonly KubernetesNode[],
): PinnedVolume[] {
  // Without an index, the work would grow with the product of volumes and nodes.
  const byValue = Map.groupBy(
    nodes.flatMap((node) =>
      [node.name, ...Object.values(node.labels)].map((value) => ({ value, node }))
    ),
    ({ value }) => value,
  );
  const matching = (term: Tree): IteratorObject<KubernetesNode> => {
    const required = [term.matchFields, term.matchExpressions].flatMap(asTrees).find((
      { operator },
    ) => operator === "In");
    const candidates = required === undefined
      ? nodes.values()
      : [required.values].flat().values().flatMap((value) => byValue.get(asText(value)) ?? []).map((
        { node },
      ) => node);
    return candidates.filter((node) => matchesNodeTerm(term, node));
  };
  return volumes.flatMap((volume) => {
    const allowed = affinityTermsOf(volume).values().flatMap(matching);
    const { done, value: node } = allowed.next();
    if (done || allowed.some((other) => other !== node)) return [];
    const claim = ["namespace", "name"].map((key) =>
      asText(valueAt(volume, "spec", "claimRef", key))
    ).filter(Boolean).join("/");
    return create(PinnedVolumeSchema, {
      name: asText(valueAt(volume, "metadata", "name")),
      claim,
      node: node.name,
    });
  });
}

/** Asks Kubernetes; `undefined` if it does not answer. */
export async function readPinnedVolumes(
  kubernetes: VolumePort,
  target: KubernetesTarget,
  signal: AbortSignal,
): Promise<PinnedVolume[] | undefined> {
  try {
    const volumes = await kubernetes.list(target, "/api/v1/persistentvolumes", { signal });
    if (volumes.every((volume) => affinityTermsOf(volume).length === 0)) return [];
    const nodes = await kubernetes.list(target, "/api/v1/nodes", { signal });
    return findPinnedVolumes(volumes, nodes.map(readNode));
  } catch (error) {
    if (codeOf(error) === undefined && !signal.aborted) throw error;
    return undefined;
  }
}

/** A warning for each of the machines whose node has pinned volumes, or may have. */
export async function describePinnedVolumes(
  kubernetes: VolumePort,
  cluster: string,
  machines: readonly string[],
  reader: ReaderOf<typeof PINNED_VOLUME_INPUTS>,
): Promise<ReadonlyMap<string, string>> {
  const target = await findKubernetesTarget(cluster, reader);
  const fresh = target &&
    await readPinnedVolumes(kubernetes, target, AbortSignal.timeout(LOOKUP_MS));
  const stored = (await reader.find(ClusterVolumeStatus, cluster))?.spec;
  const known = fresh ?? (stored?.isKnown ? stored.volumes : undefined);
  const byNode = Map.groupBy(known ?? [], ({ node }) => node);
  const warnings = new Map<string, string>();
  for (const id of machines) {
    const node = (await reader.find(ClusterMachineIdentity, id))?.spec.nodename;
    if (!node) continue;
    const names = byNode.get(node)?.map(({ name, claim }) => claim ? `${name} (${claim})` : name);
    if (known === undefined) {
      warnings.set(
        id,
        "PersistentVolumes in /var would lose their data, and Kubernetes does not answer whether there are any",
      );
    } else if (names !== undefined) {
      const tense = fresh
        ? `are pinned to node "${node}"`
        : `were pinned to node "${node}" when Kubernetes last answered`;
      warnings.set(
        id,
        `PersistentVolumes that ${tense} lose their data if it is on a wiped volume, such as /var: ${
          listedNames(names, MAX_NAMED)
        }`,
      );
    }
  }
  return warnings;
}
