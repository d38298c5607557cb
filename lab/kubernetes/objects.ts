// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Stores the Kubernetes objects of common kinds, so that manifests can be applied. No controller
 * acts on them, and an apply replaces the whole object. Defaults, validation and field ownership
 * need a real API server.
 *
 * @module
 */

import { asTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import type { Manifest } from "../../lib/lang/yaml/manifests.ts";
import { createSignal } from "../signal.ts";
import { listOrWatch } from "./collection.ts";
import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
  notFound,
  parseJson,
} from "./messages.ts";

const RBAC = "rbac.authorization.k8s.io";

/** The supported kinds, by API path. */
const KINDS: Readonly<Record<string, readonly string[]>> = {
  "/api/v1": ["ConfigMap", "Namespace", "PersistentVolume", "Secret", "Service", "ServiceAccount"],
  "/apis/apps/v1": ["DaemonSet", "Deployment"],
  "/apis/discovery.k8s.io/v1": ["EndpointSlice"],
  "/apis/networking.k8s.io/v1": ["NetworkPolicy"],
  [`/apis/${RBAC}/v1`]: ["ClusterRole", "ClusterRoleBinding", "Role", "RoleBinding"],
};

const SHORT_NAMES: Readonly<Record<string, readonly string[]>> = {
  ConfigMap: ["cm"],
  DaemonSet: ["ds"],
  Deployment: ["deploy"],
  Namespace: ["ns"],
  PersistentVolume: ["pv"],
  Service: ["svc"],
  ServiceAccount: ["sa"],
};

/** The discovery response for the API groups of these kinds. */
export function apiGroups() {
  return Object.keys(KINDS).filter((path) => path.startsWith("/apis/")).map((path) => {
    const [, , name, version] = path.split("/");
    const preferredVersion = { groupVersion: `${name}/${version}`, version };
    return { name, versions: [preferredVersion], preferredVersion };
  });
}

/** The discovery response for the kinds of one API. */
export function resourcesOf(base: string) {
  return (KINDS[base] ?? []).map((kind) => ({
    kind,
    name: `${kind.toLowerCase().replace(/y$/, "ie")}s`,
    singularName: kind.toLowerCase(),
    shortNames: SHORT_NAMES[kind],
    namespaced: !/^(?:Cluster|Namespace|PersistentVolume)/.test(kind),
    verbs: ["delete", "get", "list", "patch", "watch"],
  }));
}

/** The objects of one cluster by `Kind/namespace/name`. */
export class ObjectTable {
  readonly all = new Map<string, Tree>();
  readonly changed = createSignal();
  /** For tests: how the pods of a Service answer a path, by `namespace/name`. */
  readonly handlers = new Map<string, (target: string) => KubernetesReply>();
  /** The resource version of the latest write of a Lease. */
  lastVersion = 0;

  hasNamespace(name: string): boolean {
    return /^(?:default|kube-system)$/.test(name) || this.all.has(`Namespace//${name}`);
  }

  list(kind: string, namespace?: string): Tree[] {
    const start = namespace === undefined ? `${kind}/` : `${kind}/${namespace}/`;
    return [...this.all].filter(([key]) => key.startsWith(start)).map(([, object]) => object);
  }

  /** Replaces all objects, as the loss or the restore of etcd does. */
  replaceAll(objects: readonly (readonly [string, Tree])[]): void {
    this.all.clear();
    for (const [key, object] of objects) this.all.set(key, object);
    this.changed.fire();
  }

  /** Creates missing objects and leaves existing ones unchanged, as Talos does. */
  bootstrap({ kind, namespace, name, object }: Manifest): void {
    const key = `${kind}/${namespace}/${name}`;
    if (!this.all.has(key)) this.all.set(key, object);
    this.changed.fire();
  }
}

/** Answers a request about these kinds; `undefined` for any other. */
export function answerObjects(
  request: KubernetesRequest,
  table: ObjectTable,
): KubernetesReply | undefined {
  const { method, path, query } = request;
  if (`${path}/v1` in KINDS) return json(200, { kind: "APIGroup", versions: [{ version: "v1" }] });
  if (path in KINDS) {
    const groupVersion = path.replace(/^\/apis?\//, "");
    return json(200, { kind: "APIResourceList", groupVersion, resources: resourcesOf(path) });
  }
  const [, base = "", namespace, plural, name] =
    /^(.*?\/v1)(?:\/namespaces\/([^/]+))?\/([a-z]+)(?:\/([^/]+))?$/.exec(
      path.replaceAll("%3A", ":"),
    ) ?? [];
  const kind = resourcesOf(base).find((each) => each.name === plural)?.kind;
  if (kind === undefined) return undefined;
  if (name === undefined) {
    return listOrWatch(request, kind, () => table.list(kind, namespace), table.changed.subscribe);
  }
  const key = `${kind}/${namespace ?? ""}/${name}`;
  let object = table.all.get(key);
  if (method === "PATCH") {
    if (namespace && !table.hasNamespace(namespace)) {
      return failure(404, "NotFound", `namespaces "${namespace}" not found`);
    }
    object = asTree(parseJson(request.body));
    if (object.kind !== kind) {
      return failure(400, "BadRequest", "only server-side apply is emulated");
    }
    const { replicas } = asTree(object.spec);
    if (replicas) {
      object = {
        ...object,
        status: { replicas, updatedReplicas: replicas, availableReplicas: replicas },
      };
    }
    if (!query.has("dryRun")) table.all.set(key, object);
  } else if (method === "PUT") {
    if (object === undefined) return notFound();
    object = asTree(parseJson(request.body));
    table.all.set(key, object);
  } else if (method === "DELETE") {
    for (const each of table.all.keys()) {
      if (each === key || kind === "Namespace" && each.split("/")[1] === name) {
        table.all.delete(each);
      }
    }
  } else if (method !== "GET") return notAllowed();
  if (method !== "GET") table.changed.fire();
  return object === undefined ? notFound() : json(200, object);
}
