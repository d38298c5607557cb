// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Judges a Longhorn Volume by its Replicas. The robustness of a detached volume is `unknown` however
 * few replicas remain, and its Replicas still look healthy after their node or disk is gone.
 *
 * @module
 */

import {
  asTree,
  hasCondition,
  readNode,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { copiesToKeep, type Evidence, listReadyPods, type Preset, textAt } from "./evidence.ts";

const API = "/apis/longhorn.io/v1beta2";

/** A replica that has been written to. */
interface Replica {
  readonly node: string;
  /** It has all data, on a ready disk of a ready node. */
  readonly isUsable: boolean;
}

/** The preset `longhorn`. */
export const LONGHORN: Preset = {
  isRedundant: async (evidence) => {
    const replicasOf = await readReplicas(evidence);
    return (volume) => {
      const state = textAt(volume, "status", "state");
      const robustness = textAt(volume, "status", "robustness");
      // Nothing writes to a detached volume, so a reboot outdates none of its replicas.
      if (isDeleted(volume) || state === "detached" && robustness !== "faulted") return undefined;
      if (!hasReplicas(volume)) {
        return robustness === "healthy"
          ? whyStale(volume, evidence)
          : `${state || "no state"}, robustness ${robustness || "missing"}`;
      }
      const { length } = replicasOf(volume).filter(({ isUsable }) => isUsable);
      return robustness === "healthy" && length >= wantedOf(volume)
        ? whyStale(volume, evidence)
        : `${state || "no state"}, robustness ${robustness || "missing"}, ${length} of ${
          wantedOf(volume)
        } replicas are usable`;
    };
  },
  survives: async (evidence, nodes) => {
    const replicasOf = await readReplicas(evidence);
    const hasDisks = (await evidence.list(`${API}/nodes`)).some((node) =>
      nodes.includes(textAt(node, "metadata", "name")) &&
      [valueAt(node, "spec", "disks"), valueAt(node, "status", "diskStatus")]
        .some((disks) => Object.keys(asTree(disks)).length > 0)
    );
    return (volume) => {
      if (hasDisks && !hasReplicas(volume) && !isDeleted(volume)) {
        return `the preset cannot tell whether the data layout "${layoutOf(volume)}" survives: ` +
          "evict the node's disks in Longhorn, and remove them there";
      }
      const replicas = replicasOf(volume);
      if (isDeleted(volume) || !replicas.some(({ node }) => nodes.includes(node))) return undefined;
      const { length } = replicas.filter(({ node, isUsable }) => isUsable && !nodes.includes(node));
      const needed = copiesToKeep(wantedOf(volume));
      const isDetached = textAt(volume, "status", "state") === "detached";
      if (length >= needed) return isDetached ? undefined : whyStale(volume, evidence);
      const advice = wantedOf(volume) === 1
        ? ": request the node's eviction in Longhorn"
        : isDetached
        ? ": attach the volume, so that Longhorn rebuilds it"
        : "";
      return `${length} of ${
        wantedOf(volume)
      } replicas are usable on other nodes, and ${needed} must be${advice}`;
    };
  },
};

function isDeleted(volume: Tree): boolean {
  return textAt(volume, "metadata", "deletionTimestamp") !== "";
}

function layoutOf(volume: Tree): string {
  return textAt(volume, "spec", "dataLayout", "type");
}

/** A sharded volume has none, and a later layout may have none. */
function hasReplicas(volume: Tree): boolean {
  return ["", "replicated"].includes(layoutOf(volume));
}

function wantedOf(volume: Tree): number {
  return Number(valueAt(volume, "spec", "numberOfReplicas")) || 1;
}

/** A Volume's status has no time. Only the manager on the node that owns it updates it. */
async function whyStale(volume: Tree, evidence: Evidence): Promise<string | undefined> {
  const owner = textAt(volume, "status", "ownerID");
  const isManaged = owner === "" || (await listReadyPods(evidence, volume))
    .some(({ labels, node }) => labels.app === "longhorn-manager" && node === owner);
  return isManaged ? undefined : `the status is stale, longhorn-manager is not ready on ${owner}`;
}

async function readReplicas({ list }: Evidence): Promise<(volume: Tree) => Replica[]> {
  const [replicas, storageNodes, nodes] = await Promise.all([
    list(`${API}/replicas`),
    list(`${API}/nodes`),
    list("/api/v1/nodes"),
  ]);
  const ready = new Set(
    nodes.map(readNode).filter(({ isReady }) => isReady).map(({ name }) => name),
  );
  // A machine that was wiped and has joined again has its old name and a new disk UUID.
  const disks = new Set(
    storageNodes.flatMap((node) => Object.values(asTree(valueAt(node, "status", "diskStatus"))))
      .filter((disk) => hasCondition(disk, "Ready")).map((disk) => valueAt(disk, "diskUUID")),
  );
  const byVolume = Map.groupBy(replicas, (replica) => textAt(replica, "spec", "volumeName"));
  return (volume) =>
    (byVolume.get(textAt(volume, "metadata", "name")) ?? []).flatMap((replica) => {
      const { healthyAt, lastHealthyAt, failedAt, active, diskID } = asTree(replica.spec);
      const node = textAt(replica, "spec", "nodeID");
      const isUsable = Boolean(healthyAt) && !failedAt && active !== false && !isDeleted(replica) &&
        ready.has(node) && (diskID === undefined || disks.has(diskID));
      // Longhorn salvages a faulted volume from a failed replica.
      return healthyAt || lastHealthyAt || failedAt ? { node, isUsable } : [];
    });
}
