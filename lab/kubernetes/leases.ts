// SPDX-License-Identifier: AGPL-3.0-or-later

/** The Leases that clients write, with the API server's validation and version conflicts. @module */

import { asText, asTree, type Tree } from "../../adapters/kubernetes/objects.ts";
import { listOrWatch } from "./collection.ts";
import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
  parseJson,
} from "./messages.ts";
import type { ObjectTable } from "./objects.ts";
import { annotationError } from "./annotations.ts";

const PATH = /^\/apis\/coordination\.k8s\.io\/v1\/namespaces\/([^/]+)\/leases(?:\/([^/]+))?$/;
const MICRO_TIME = /^\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d\.\d{6}(?:Z|[+-]\d\d:\d\d)$/;

/** Answers a request about Leases; `undefined` for any other. */
export function answerLeases(
  request: KubernetesRequest,
  table: ObjectTable,
): KubernetesReply | undefined {
  const { method } = request;
  const [, namespace, name] = PATH.exec(request.path) ?? [];
  if (namespace === undefined) return undefined;
  if (method === (name === undefined ? "POST" : "PUT")) {
    return write(request, table, namespace, name);
  }
  if (name === undefined) {
    const list = (): Tree[] => table.list("Lease", namespace);
    return listOrWatch(request, "Lease", list, table.changed.subscribe);
  }
  if (method !== "GET" && method !== "DELETE") return notAllowed();
  const key = `Lease/${namespace}/${name}`;
  const stored = table.all.get(key);
  if (stored === undefined) return failure(404, "NotFound", `${titleOf(name)} not found`);
  if (method === "GET") return json(200, stored);
  table.all.delete(key);
  table.changed.fire();
  return json(200, { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success" });
}

function titleOf(name: string): string {
  return `leases.coordination.k8s.io "${name}"`;
}

/** An update of a Lease that does not exist creates it. */
function write(
  { method, body, query }: KubernetesRequest,
  table: ObjectTable,
  namespace: string,
  nameInPath: string | undefined,
): KubernetesReply {
  const parsed = parseJson(body);
  if (parsed === undefined) return failure(400, "BadRequest", "the Lease is not JSON");
  const [metadata, spec] = [asTree(asTree(parsed).metadata), asTree(asTree(parsed).spec)];
  const name = asText(metadata.name);
  if (name !== (nameInPath ?? name) || (metadata.namespace || namespace) !== namespace) {
    return failure(400, "BadRequest", "the name or namespace of the object does not match the URL");
  }
  const invalid = annotationError(metadata.annotations) ?? specError(spec);
  if (invalid !== undefined) return invalid;
  if (name === "") return failure(422, "Invalid", "metadata.name: Required value");
  if (!table.hasNamespace(namespace)) {
    return failure(404, "NotFound", `namespaces "${namespace}" not found`);
  }
  const key = `Lease/${namespace}/${name}`;
  const stored = table.all.get(key);
  const conflict = versionError(method, metadata, stored && asTree(stored.metadata));
  if (conflict !== undefined) return conflict;
  const lease = {
    kind: "Lease",
    apiVersion: "coordination.k8s.io/v1",
    metadata: { ...metadata, namespace, resourceVersion: String(++table.lastVersion) },
    spec,
  };
  if (!query.has("dryRun")) {
    table.all.set(key, lease);
    table.changed.fire();
  }
  return json(stored === undefined ? 201 : 200, lease);
}

function specError(spec: Tree): KubernetesReply | undefined {
  for (const time of [spec.acquireTime, spec.renewTime]) {
    if (time !== undefined && time !== null && !MICRO_TIME.test(asText(time))) {
      return failure(400, "BadRequest", `parsing time "${time}": expected six fractional digits`);
    }
  }
  return Number(spec.leaseDurationSeconds ?? 1) > 0
    ? undefined
    : failure(422, "Invalid", "spec.leaseDurationSeconds: must be greater than 0");
}

function versionError(
  method: string,
  { name, resourceVersion }: Tree,
  stored: Tree | undefined,
): KubernetesReply | undefined {
  const title = titleOf(asText(name));
  if (method === "POST" && resourceVersion) {
    return failure(500, "", "resourceVersion should not be set on objects to be created");
  }
  if (stored === undefined) return undefined;
  if (method === "POST") return failure(409, "AlreadyExists", `${title} already exists`);
  if (!resourceVersion) {
    return failure(422, "Invalid", "metadata.resourceVersion: must be specified for an update");
  }
  return resourceVersion === stored.resourceVersion ? undefined : failure(
    409,
    "Conflict",
    `Operation cannot be fulfilled on ${title}: the object has been modified`,
  );
}
