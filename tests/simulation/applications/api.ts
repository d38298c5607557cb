// SPDX-License-Identifier: AGPL-3.0-or-later

/** Adds the applications to the answers of the simulated Kubernetes API. @module */

import type { NodeMetadataCalls } from "../../../adapters/kubernetes/node_metadata.ts";
import { type FindObject, readNodeWorkloads } from "../../../adapters/kubernetes/node_workloads.ts";
import {
  asTree,
  isEvictedByDrain,
  readNode,
  readPod,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import { NAMESPACE } from "../../support/applications/manifests.ts";
import type { Ports } from "../server/ports.ts";
import type { Workloads } from "./workloads.ts";

const PATH = /^\/(?:api|apis\/[^/]+)\/[^/]+(?:\/namespaces\/([^/]+))?\/([^/]+)(?:\/([^/]+))?$/;

const NODES = "/api/v1/nodes";

/** Each call first goes to the plain API, so it fails whenever that does. */
export function withApplications(
  plain: Ports["kubernetes"],
  workloads: Workloads,
): Ports["kubernetes"] {
  const podsOn = (node: string) =>
    list(workloads, `/api/v1/pods?fieldSelector=spec.nodeName=${node}`).map(readPod);
  const find: FindObject = (path) => {
    const items = list(workloads, path);
    return Promise.resolve(path.includes("?") ? { items } : items[0]);
  };
  return {
    ...plain,
    async list(target, path) {
      const others = await plain.list(target, path);
      return [...path.startsWith(NODES) ? [] : others, ...list(workloads, path)];
    },
    listNodes: (target) => plain.listNodes(target).then(() => list(workloads, NODES).map(readNode)),
    listPods: async (target, node) => [...await plain.listPods(target, node), ...podsOn(node)],
    listLeavingPods: async (
      target,
      node,
    ) => [...await plain.listLeavingPods(target, node), ...podsOn(node).filter(isEvictedByDrain)],
    async evict(target, evicted, options) {
      const result = await plain.evict(target, evicted);
      const pod = workloads.pods.find(({ uid }) => uid === evicted.uid);
      return pod === undefined ? result : workloads.evict(pod, options?.ignoresBudgets);
    },
    async readNodeEvidence(target, query, options) {
      const evidence = await plain.readNodeEvidence(target, query, options);
      const node = await find(`${NODES}/${query.node}`);
      if (node === undefined || query.daemonSets === undefined) return evidence;
      return {
        ...evidence,
        workloads: await readNodeWorkloads(find, node, query.daemonSets, query.applications),
      };
    },
  };
}

/** The calls with which the server taints Nodes. */
export function taintCalls(workloads: Workloads): NodeMetadataCalls {
  return {
    readNodeMetadata(_target, name) {
      const found = workloads.nodes.find(({ node }) => node.machine.nodeName === name);
      return Promise.resolve(found && { ...found, name, resourceVersion: "" });
    },
    patchNodeMetadata: (_target, { name, taints }) =>
      Promise.resolve(void workloads.taints.set(name, taints)),
  };
}

function list(workloads: Workloads, path: string): Tree[] {
  const { pathname, searchParams } = new URL(path, "https://kubernetes");
  const [, namespace = NAMESPACE, plural = "", name] = PATH.exec(pathname) ?? [];
  if (namespace !== NAMESPACE) return [];
  const [, node] = /spec\.nodeName=([^,]*)/.exec(searchParams.get("fieldSelector") ?? "") ?? [];
  return listAll(workloads, plural, node).filter((each) =>
    name === undefined || valueAt(each, "metadata", "name") === name
  );
}

function listAll(workloads: Workloads, plural: string, nodeName: string | undefined): Tree[] {
  if (plural === "pods") {
    return workloads.pods.filter(({ machine }) =>
      nodeName === undefined || (machine?.nodeName ?? "") === nodeName
    )
      .map((pod) => pod.toObject());
  }
  if (plural !== "nodes") return workloads.list(plural);
  return workloads.nodes.map(({ node, labels, taints }) => {
    const { metadata, spec, status } = node.toObject();
    return { metadata: { ...asTree(metadata), labels }, spec: { ...asTree(spec), taints }, status };
  });
}
