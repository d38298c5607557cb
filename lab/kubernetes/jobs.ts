// SPDX-License-Identifier: AGPL-3.0-or-later

/** Emulates Kubernetes Jobs. Nothing runs: a Job is finished the next time it is read. @module */

import { asText, asTree, parseTree } from "../../adapters/kubernetes/objects.ts";
import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
} from "./messages.ts";

const JOBS = /^\/apis\/batch\/v1\/namespaces\/([a-z0-9-]+)\/jobs(?:\/([a-z0-9.-]+))?$/;
const PODS_OF = /^batch\.kubernetes\.io\/controller-uid=(.+)$/;

/** The jobs by namespace and name. */
export class JobTable {
  /** If set, new Jobs fail with this termination message; otherwise they succeed. */
  failure: string | undefined;
  /** The number of successful Jobs that were started. */
  passed = 0;
  readonly #jobs = new Map<string, { uid: string; object: object; message: string | undefined }>();

  /** Answers a request about jobs or their pods; `undefined` for any other. */
  answer({ method, path, query, body }: KubernetesRequest): KubernetesReply | undefined {
    const owner = PODS_OF.exec(query.get("labelSelector") ?? "")?.[1];
    if (owner !== undefined && path.endsWith("/pods")) {
      const items = [...this.#jobs.values()].filter(({ uid }) => uid === owner)
        .map(({ message }) => ({
          status: { containerStatuses: [{ state: { terminated: { message } } }] },
        }));
      return json(200, { kind: "PodList", apiVersion: "v1", items });
    }
    const [, namespace, name] = JOBS.exec(path) ?? [];
    if (namespace === undefined) return undefined;
    if (name === undefined) return method === "POST" ? this.#start(namespace, body) : notAllowed();
    const job = this.#jobs.get(`${namespace}/${name}`);
    if (job === undefined) return failure(404, "NotFound", `jobs.batch "${name}" not found`);
    if (method === "DELETE") this.#jobs.delete(`${namespace}/${name}`);
    else if (method !== "GET") return notAllowed();
    const conditions = [{
      type: job.message === undefined ? "Complete" : "Failed",
      status: "True",
    }];
    return json(200, { ...job.object, status: { conditions } });
  }

  #start(namespace: string, body: string): KubernetesReply {
    const { metadata, spec } = parseTree(body);
    const name = asText(asTree(metadata).name);
    if (this.#jobs.has(`${namespace}/${name}`)) {
      return failure(409, "AlreadyExists", `jobs.batch "${name}" already exists`);
    }
    const { restartPolicy } = asTree(asTree(asTree(spec).template).spec);
    if (name === "" || restartPolicy !== "Never" && restartPolicy !== "OnFailure") {
      return failure(
        422,
        "Invalid",
        "a job needs a name, and the restartPolicy Never or OnFailure",
      );
    }
    const uid = crypto.randomUUID();
    const object = {
      apiVersion: "batch/v1",
      kind: "Job",
      metadata: { ...asTree(metadata), uid },
      spec,
    };
    this.#jobs.set(`${namespace}/${name}`, { uid, object, message: this.failure });
    if (this.failure === undefined) this.passed += 1;
    return json(201, object);
  }
}
