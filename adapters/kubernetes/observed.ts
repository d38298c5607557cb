// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The fields of nodes, static pods and Services that the informer caches keep. Heartbeats change
 * none of them.
 *
 * @module
 */

import { versionOfImage } from "../../lib/lang/version.ts";
import {
  asText,
  asTree,
  asTrees,
  lacksCni,
  readLabels,
  readNode,
  readPressure,
  type Tree,
  valueAt,
} from "./objects.ts";
import { isRolloutTaint } from "./placement_objects.ts";

/** A node. Versions here are without `v`. */
export interface ObservedNode {
  readonly name: string;
  readonly version: string;
  readonly isReady: boolean;
  /** The node is not ready, because no CNI is installed on it. */
  readonly lacksCni?: boolean;
  /** The conditions that report a problem; absent without any. */
  readonly pressure?: readonly string[];
  /** When the kubelet stopped reporting. Absent while it reports, whether ready or not. */
  readonly silentSinceMs: number | undefined;
  readonly skipsAudit: boolean;
  /** How many pods the node accepts. */
  readonly maxPods?: number | undefined;
  readonly labels?: Readonly<Record<string, string>>;
  /** It has the taint of a node that waits for its drain. */
  readonly hasRolloutTaint?: boolean;
}

/** A static pod of a control plane. */
export interface ObservedPod {
  readonly node: string;
  readonly app: string;
  readonly version: string;
  readonly isReady: boolean;
}

/** A Service that is annotated to be exposed. */
export interface ServiceSummary {
  readonly namespace: string;
  readonly name: string;
  /** The service exposer's annotations, without their prefix. */
  readonly annotations: Record<string, string>;
  /** Numbers and names of its TCP ports. */
  readonly ports: string[];
}

/** A collection to watch. `read` extracts the cached fields, or skips the object. */
export interface WatchedCollection<T> {
  readonly path: string;
  /** Lists the API server's watch cache, which has an index of pods by node, and not etcd. */
  readonly isFromCache?: boolean;
  read(object: Tree): T | undefined;
}

const EXPOSER = "omni-kube-service-exposer.sidero.dev/";
const APPS = ["kube-apiserver", "kube-controller-manager", "kube-scheduler"];

/** Longer annotations are ignored. Only icons come close to this limit. */
const MAX_ANNOTATION = 16 * 1024;

function readinessOf(object: Tree): Tree {
  return asTrees(valueAt(object, "status", "conditions")).find(({ type }) => type === "Ready") ??
    {};
}

/** Parses a whole quantity. The API server writes multiples of 1,000 with the suffix `k`. */
function countOf(quantity: string): number | undefined {
  return /^\d{1,6}k?$/.test(quantity) ? Number(quantity.replace("k", "000")) : undefined;
}

/** The nodes. */
export const NODES: WatchedCollection<ObservedNode> = {
  path: "/api/v1/nodes?",
  read: (object) => {
    const { name, kubeletVersion, isReady, reason } = readNode(object);
    const { status, lastTransitionTime } = readinessOf(object);
    const pressure = readPressure(object);
    return {
      name,
      version: versionOfImage(`:${kubeletVersion}`) ?? "",
      isReady,
      ...lacksCni({ reason }) && { lacksCni: true },
      ...pressure.length > 0 && { pressure },
      silentSinceMs: status === "Unknown" && Date.parse(asText(lastTransitionTime)) || undefined,
      skipsAudit:
        valueAt(object, "metadata", "annotations", "omni.sidero.dev/node-audit-skip") !== undefined,
      maxPods: countOf(asText(valueAt(object, "status", "allocatable", "pods"))),
      labels: readLabels(object),
      ...asTrees(valueAt(object, "spec", "taints")).some(isRolloutTaint) &&
        { hasRolloutTaint: true },
    };
  },
};

/** The static pods, by the labels that Talos gives them. */
export const STATIC_PODS: WatchedCollection<ObservedPod> = {
  path: "/api/v1/namespaces/kube-system/pods?labelSelector=tier%3Dcontrol-plane&",
  read: (object) => {
    const app = asText(valueAt(object, "metadata", "labels", "k8s-app"));
    if (!APPS.includes(app)) return undefined;
    const [container] = asTrees(valueAt(object, "spec", "containers"));
    return {
      node: asText(valueAt(object, "spec", "nodeName")),
      app,
      version: versionOfImage(asText(container?.image)) ?? "",
      isReady: readinessOf(object).status === "True",
    };
  },
};

/** All Services are watched, because selectors cannot filter by annotation. */
export const SERVICES: WatchedCollection<ServiceSummary> = {
  path: "/api/v1/services?",
  read: (object) => {
    const { namespace, name, annotations } = asTree(object.metadata);
    if (valueAt(annotations, `${EXPOSER}port`) === undefined) return undefined;
    const own = Object.entries(asTree(annotations))
      .filter(([key, value]) => key.startsWith(EXPOSER) && asText(value).length <= MAX_ANNOTATION)
      .map(([key, value]) => [key.slice(EXPOSER.length), asText(value)]);
    return {
      namespace: asText(namespace),
      name: asText(name),
      annotations: Object.fromEntries(own),
      ports: asTrees(valueAt(object, "spec", "ports"))
        .filter(({ protocol = "TCP" }) => protocol === "TCP")
        .flatMap(({ port, name }) => [JSON.stringify(port ?? 0), asText(name)]),
    };
  },
};
