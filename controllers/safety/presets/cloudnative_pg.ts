// SPDX-License-Identifier: AGPL-3.0-or-later

/** Judges a CloudNativePG Cluster by its instances. Its status has no time, so the pods must confirm it. @module */

import { listedNames } from "../../../lib/base/words.ts";
import {
  affinityTermsOf,
  asText,
  hasCondition,
  type KubernetesNode,
  matchesNodeTerm,
  readLabels,
  readNode,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import {
  copiesToKeep,
  type Evidence,
  listBeside,
  listReadyPods,
  type Preset,
  textAt,
} from "./evidence.ts";

/** The phases in which the operator neither restarts nor promotes an instance. */
const STEADY_PHASES = [
  "Cluster in healthy state",
  "Waiting for user action",
  "Cluster upgrade delayed",
];

/** The preset `cloudnative-pg`. */
export const CLOUDNATIVE_PG: Preset = {
  isRedundant: (evidence) => async (cluster) => {
    if (isHibernated(cluster)) return undefined;
    const phase = textAt(cluster, "status", "phase");
    // The operator omits a zero.
    const ready = Number(valueAt(cluster, "status", "readyInstances")) || 0;
    if (!STEADY_PHASES.includes(phase) || ready < wantedOf(cluster)) {
      const orphaned = await listClaims(cluster, evidence, [], isPinnedElsewhere);
      // The operator keeps waiting for such a claim, so the instance is not being rebuilt.
      const cause = orphaned.length === 0
        ? ""
        : `; the node of the claim ${listedNames(orphaned)} has left the cluster: ` +
          "unless it returns with its data, delete the claim and its pod";
      return `phase "${phase}", ${ready} of ${wantedOf(cluster)} instances are ready${cause}`;
    }
    const confirmed = await listReadyInstances(cluster, evidence, []);
    const missing = instancesOf(cluster).filter((name) => !confirmed.includes(name));
    return missing.length === 0
      ? undefined
      : `the status is stale, pod ${listedNames(missing)} is not ready`;
  },
  survives: (evidence, nodes) => async (cluster) => {
    const others = await listReadyInstances(cluster, evidence, nodes);
    const primary = textAt(cluster, "status", "currentPrimary");
    const needed = copiesToKeep(wantedOf(cluster));
    if (others.includes(primary) && others.length >= needed) return undefined;
    const claims = await listClaims(cluster, evidence, nodes, isLocal);
    if (claims.length === 0) return undefined;
    const state = isHibernated(cluster)
      ? "the database is hibernated: resume it"
      : others.length < needed
      ? `${others.length} of ${
        wantedOf(cluster)
      } instances are ready on other nodes, and ${needed} must be`
      : `the primary ${primary} is not ready on another node`;
    return `no other node can mount the volume of ${listedNames(claims)}; ${state}`;
  },
};

function isHibernated(cluster: Tree): boolean {
  return textAt(cluster, "metadata", "annotations", "cnpg.io/hibernation") === "on" &&
    hasCondition(cluster.status, "cnpg.io/hibernation");
}

function wantedOf(cluster: Tree): number {
  return Number(valueAt(cluster, "spec", "instances")) || 1;
}

function instancesOf(cluster: Tree): string[] {
  return [valueAt(cluster, "status", "instanceNames") ?? []].flat().map(asText);
}

async function listReadyInstances(
  cluster: Tree,
  evidence: Evidence,
  without: readonly string[],
): Promise<string[]> {
  const instances = instancesOf(cluster);
  return (await listReadyPods(evidence, cluster))
    .filter(({ name, node }) => instances.includes(name) && !without.includes(node)).map((
      { name },
    ) => name);
}

type VolumeTest = (volume: Tree | undefined, nodes: readonly KubernetesNode[]) => boolean;

/** Whether the volume has a node affinity that none of the nodes matches. */
const isPinnedElsewhere: VolumeTest = (volume, nodes) => {
  const terms = affinityTermsOf(volume);
  return terms.length > 0 &&
    !nodes.some((node) => terms.some((term) => matchesNodeTerm(term, node)));
};

/** Whether none of the nodes is known to reach the volume. */
const isLocal: VolumeTest = (volume, nodes) =>
  affinityTermsOf(volume).length === 0
    ? valueAt(volume, "spec", "hostPath") !== undefined
    : isPinnedElsewhere(volume, nodes);

/** The database's PersistentVolumeClaims whose volumes pass a test on all nodes but these. */
async function listClaims(
  cluster: Tree,
  evidence: Evidence,
  nodes: readonly string[],
  test: VolumeTest,
): Promise<string[]> {
  const remaining = (await evidence.list("/api/v1/nodes")).map(readNode).filter(({ name }) =>
    !nodes.includes(name)
  );
  const volumes = await evidence.list("/api/v1/persistentvolumes");
  const volumeOf = (claim: Tree) =>
    volumes.find((each) =>
      textAt(each, "metadata", "name") === textAt(claim, "spec", "volumeName")
    );
  return (await listBeside(evidence, cluster, "persistentvolumeclaims"))
    .filter((claim) =>
      readLabels(claim)["cnpg.io/cluster"] === textAt(cluster, "metadata", "name") &&
      test(volumeOf(claim), remaining)
    )
    .map((claim) => textAt(claim, "metadata", "name"));
}
