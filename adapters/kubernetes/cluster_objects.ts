// SPDX-License-Identifier: AGPL-3.0-or-later

/** The collections of a whole cluster that drains, plans and checks share. @module */

import { type Collection, type ListObjects, readCollection } from "./collections.ts";
import { declaresStandbys, type ListedPod, listReferences, readListedPod } from "./listed_pod.ts";
import {
  affinityTermsOf,
  asText,
  asTree,
  asTrees,
  readLabels,
  type Tree,
  valueAt,
} from "./objects.ts";
import {
  isRolloutTaint,
  occupiesNode,
  type Placement,
  type PlacementNode,
  type PlacementPod,
  readPlacementNode,
  readPodTemplate,
  workloadOf,
} from "./placement_objects.ts";

/** All that is kept of a Node. */
export interface ListedNode extends PlacementNode {
  /** It has the server's PreferNoSchedule taint. */
  readonly awaitsDrain: boolean;
}

/** All that is kept of a PersistentVolume. */
export interface ListedVolume {
  /** `NAMESPACE/NAME` of its claim. */
  readonly claim: string;
  /** A node must match one of these, if there are any. */
  readonly terms: readonly Tree[];
  /** Only one node at a time can attach it. */
  readonly isForOneNode: boolean;
}

/** All that is kept of a Deployment, StatefulSet, ReplicaSet or CronJob. */
export interface ListedController {
  readonly workload: string;
  readonly replicas: number;
  readonly minReadyMs: number;
  /** Its update starts no additional pod. */
  readonly isWithoutSurge: boolean;
  /** It creates no pod while one with a lower ordinal is not ready. */
  readonly isOrdered: boolean;
  readonly hasStandbys: boolean;
  /** The objects that its template requires. */
  readonly references: readonly string[];
  /** Its next pod. */
  readonly template: PlacementPod | undefined;
}

export const NODES: Collection<ListedNode> = {
  path: "/api/v1/nodes",
  isCached: true,
  read: (object) => ({
    ...readPlacementNode(object),
    awaitsDrain: asTrees(valueAt(object, "spec", "taints")).some(isRolloutTaint),
  }),
};

export const PODS: Collection<ListedPod> = {
  path: "/api/v1/pods",
  isCached: true,
  read: readListedPod,
};

const VOLUMES: Collection<ListedVolume> = {
  path: "/api/v1/persistentvolumes",
  isCached: true,
  read: (volume) => {
    if (valueAt(volume, "status", "phase") === "Released") return undefined;
    const { namespace, name } = asTree(valueAt(volume, "spec", "claimRef"));
    return {
      claim: `${namespace}/${name}`,
      terms: affinityTermsOf(volume),
      isForOneNode: !String(valueAt(volume, "spec", "accessModes")).includes("Many"),
    };
  },
};

/** PersistentVolumeClaims as `NAMESPACE/NAME`, each with its volume. */
export const CLAIMS: Collection<Readonly<Record<"claim" | "volume", string>>> = {
  path: "/api/v1/persistentvolumeclaims",
  isCached: true,
  read: ({ metadata, spec }) => ({
    claim: `${valueAt(metadata, "namespace")}/${valueAt(metadata, "name")}`,
    volume: asText(valueAt(spec, "volumeName")),
  }),
};

/** VolumeAttachments, which the API cannot select by node. */
export const ATTACHMENTS: Collection<{ node: string; volume: string; isDeleted: boolean }> = {
  path: "/apis/storage.k8s.io/v1/volumeattachments",
  isCached: true,
  read: ({ metadata, spec }) => ({
    node: asText(valueAt(spec, "nodeName")),
    volume: asText(valueAt(spec, "source", "persistentVolumeName")),
    isDeleted: Boolean(valueAt(metadata, "deletionTimestamp")),
  }),
};

/** PodDisruptionBudgets, whole except for their `managedFields` and annotations. */
export const BUDGETS: Collection<Tree> = {
  path: "/apis/policy/v1/poddisruptionbudgets",
  isCached: true,
  read: (budget) => {
    const { managedFields: _, annotations: __, ...metadata } = asTree(budget.metadata);
    return { ...budget, metadata };
  },
};

/** ConfigMaps and Secrets as `NAMESPACE/NAME`, by kind. Their data is never transferred. */
export const REFERENCED: Readonly<Record<string, Collection<string>>> = {
  ConfigMap: namesAt("/api/v1/configmaps"),
  Secret: namesAt("/api/v1/secrets"),
};

function namesAt(path: string): Collection<string> {
  return {
    path,
    isCached: true,
    isMetadataOnly: true,
    read: ({ metadata }) => `${valueAt(metadata, "namespace")}/${valueAt(metadata, "name")}`,
  };
}

export const DEPLOYMENTS: Collection<ListedController> = controllersOf("apps", "Deployment");
export const STATEFUL_SETS: Collection<ListedController> = controllersOf("apps", "StatefulSet");
export const REPLICA_SETS: Collection<ListedController> = controllersOf("apps", "ReplicaSet");
export const CRON_JOBS: Collection<ListedController> = controllersOf("batch", "CronJob");

function controllersOf(group: string, kind: string): Collection<ListedController> {
  return {
    path: `/apis/${group}/v1/${kind.toLowerCase()}s`,
    isCached: true,
    read: (object) => {
      const { namespace, name } = asTree(object.metadata);
      const { replicas = 1, minReadySeconds = 0, strategy, podManagementPolicy } = asTree(
        object.spec,
      );
      const maxSurge = parseInt(String(valueAt(strategy, "rollingUpdate", "maxSurge")));
      return {
        workload: workloadOf({ kind, name }, asText(namespace), readLabels(object)),
        replicas: Number(replicas),
        minReadyMs: 1_000 * Number(minReadySeconds),
        isWithoutSurge: valueAt(strategy, "type") === "Recreate" || maxSurge === 0,
        isOrdered: kind === "StatefulSet" && podManagementPolicy !== "Parallel",
        hasStandbys: declaresStandbys(object),
        references: listReferences(valueAt(object, "spec", "template", "spec")),
        template: kind === "ReplicaSet" ? undefined : readPodTemplate(kind, object),
      };
    },
  };
}

/** A placement, with the other objects that were read for it. */
export interface PlacementObjects extends Placement {
  readonly nodes: readonly ListedNode[];
  readonly pods: readonly ListedPod[];
  /** Also the pods that terminate or have ended. */
  readonly listed: readonly ListedPod[];
  /** Empty if no pod has a claim. */
  readonly volumes: readonly ListedVolume[];
}

/** Reads the nodes, the pods unless they are given, and their volumes. */
export async function readPlacementObjects(
  list: ListObjects,
  given?: readonly ListedPod[],
): Promise<PlacementObjects> {
  const nodes = await readCollection(list, NODES);
  const listed = given ?? await readCollection(list, PODS);
  const pods = listed.filter(occupiesNode);
  if (pods.every(({ claims }) => claims.length === 0)) {
    return { nodes, pods, listed, volumes: [] };
  }
  const volumes = await readCollection(list, VOLUMES);
  const termsByClaim = new Map(volumes.map(({ claim, terms }) => [claim, terms]));
  const withVolumes = (pod: ListedPod): ListedPod => {
    if (pod.lastingClaims.length === 0) return pod;
    const all = pod.lastingClaims.map((name) => termsByClaim.get(`${pod.namespace}/${name}`) ?? []);
    return { ...pod, volumes: all.filter(({ length }) => length > 0) };
  };
  return { nodes, pods: pods.map(withVolumes), listed, volumes };
}
