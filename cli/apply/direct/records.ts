// SPDX-License-Identifier: AGPL-3.0-or-later

/** Stores the Lease and the marks through the Kubernetes API. @module */

import { assertSuccess } from "../../../adapters/kubernetes/api_errors.ts";
import type { KubernetesCaller } from "../../../adapters/kubernetes/caller.ts";
import {
  asText,
  asTree,
  parseTree,
  type Tree,
  valueAt,
} from "../../../adapters/kubernetes/objects.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { listPages } from "../../../adapters/kubernetes/watch.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { LEASE_EXPIRY_MS } from "../lease.ts";
import { APPLY_LEASE } from "../marks.ts";
import type { ClusterRecords, StoredLease, StoredNode } from "../ports.ts";

const { collection, namespace, name } = APPLY_LEASE;

function annotationsOf(object: Tree): Record<string, string> {
  const entries = Object.entries(asTree(valueAt(object, "metadata", "annotations")));
  return Object.fromEntries(entries.map(([key, value]) => [key, asText(value)]));
}

function leaseOf(object: Tree): StoredLease {
  return {
    version: asText(valueAt(object, "metadata", "resourceVersion")),
    holder: asText(valueAt(object, "spec", "holderIdentity")),
    renewedMs: Date.parse(asText(valueAt(object, "spec", "renewTime"))) || 0,
    annotations: annotationsOf(object),
  };
}

function objectOf({ version, holder, renewedMs, annotations }: StoredLease): Tree {
  return {
    apiVersion: "coordination.k8s.io/v1",
    kind: "Lease",
    metadata: { namespace, name, annotations, ...version !== "" && { resourceVersion: version } },
    spec: {
      ...holder !== "" && { holderIdentity: holder },
      leaseDurationSeconds: LEASE_EXPIRY_MS / 1000,
      // Kubernetes requires microseconds.
      renewTime: new Date(renewedMs).toISOString().replace("Z", "000Z"),
    },
  };
}

function nodeOf(object: Tree): StoredNode {
  return {
    name: asText(valueAt(object, "metadata", "name")),
    isCordoned: valueAt(object, "spec", "unschedulable") === true,
    annotations: annotationsOf(object),
  };
}

/** An API server without etcd answers with an error, so each control plane is tried in turn. */
export function createRecords(
  caller: KubernetesCaller,
  findTarget: () => KubernetesTarget,
): ClusterRecords {
  // A run must renew its Lease in time while the first control plane reboots.
  let preferred = "";
  const onAny = async <T>(call: (target: KubernetesTarget) => Promise<T>): Promise<T> => {
    const target = findTarget();
    const endpoints = target.endpoints.toSorted((a, b) => +(b === preferred) - +(a === preferred));
    let failure: unknown;
    for (const endpoint of endpoints) {
      try {
        const result = await call({ ...target, endpoints: [endpoint] });
        preferred = endpoint;
        return result;
      } catch (error) {
        if (!(error instanceof CodedError) || ["conflict", "notFound"].includes(error.code)) {
          throw error;
        }
        failure ??= error;
      }
    }
    throw failure;
  };
  const send = (verb: string, method: string, path: string, body?: Tree) =>
    onAny(async (target) => {
      const type = method === "PATCH" ? "application/merge-patch+json" : "application/json";
      const content = body && { headers: { "content-type": type }, body: JSON.stringify(body) };
      const reply = await caller.call(target, { method, target: path, ...content });
      if (reply.status === 404 && method === "GET") return undefined;
      if (reply.status === 409 || reply.status === 404 && method === "PUT") {
        throw new CodedError("conflict", `Cannot ${verb}: it has changed`);
      }
      assertSuccess(verb, target, reply);
      return parseTree(reply.text);
    });
  return {
    async readLease() {
      const object = await send("read the Lease", "GET", `${collection}/${name}`);
      return object && leaseOf(object);
    },
    async writeLease(lease) {
      const [method, path] = lease.version === ""
        ? ["POST", collection]
        : ["PUT", `${collection}/${name}`];
      return leaseOf(await send("write the Lease", method, path, objectOf(lease)) ?? {});
    },
    listNodes: () =>
      onAny((target) => listPages(caller, target, { path: "/api/v1/nodes", read: nodeOf }, {})),
    async patchNode(node, { annotations, isCordoned }) {
      await send(`change node "${node}"`, "PATCH", `/api/v1/nodes/${encodeURIComponent(node)}`, {
        metadata: { annotations },
        ...isCordoned !== undefined && { spec: { unschedulable: isCordoned } },
      });
    },
  };
}
