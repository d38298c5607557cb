// SPDX-License-Identifier: AGPL-3.0-or-later

/** Emulates Kubernetes Jobs. Nothing runs: a Job is finished the next time it is read. @module */

import { asText, asTree, asTrees, parseTree } from "../../adapters/kubernetes/objects.ts";
import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
} from "./messages.ts";

const JOBS = /^\/apis\/batch\/v1\/namespaces\/([a-z0-9-]+)\/jobs(?:\/([a-z0-9.-]+))?$/;
const PODS_OF = /^batch\.kubernetes\.io\/controller-uid=(.+)$/;

const CONTAINER_FIELDS =
  `args command env envFrom image imagePullPolicy lifecycle livenessProbe name
  ports readinessProbe resizePolicy resources restartPolicy restartPolicyRules securityContext
  startupProbe stdin stdinOnce terminationMessagePath terminationMessagePolicy tty volumeDevices
  volumeMounts workingDir`.split(/\s+/);

/** Checks the numbers of a Job, and the field names of its containers. */
function findDecodingFault(spec: unknown, isStrict: boolean): string | undefined {
  const fields = asTree(spec);
  const number = ["activeDeadlineSeconds", "backoffLimit", "completions", "parallelism"]
    .find((key) => typeof (fields[key] ?? 0) !== "number");
  if (number !== undefined) {
    return `json: cannot unmarshal into Go struct field JobSpec.spec.${number}`;
  }
  const [unknown] = asTrees(asTree(asTree(fields.template).spec).containers).flatMap((
    container,
    at,
  ) =>
    Object.keys(container).filter((key) => !CONTAINER_FIELDS.includes(key))
      .map((key) => `spec.template.spec.containers[${at}].${key}`)
  );
  return isStrict && unknown ? `strict decoding error: unknown field "${unknown}"` : undefined;
}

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
    if (name === undefined) {
      return method === "POST" ? this.#start(namespace, body, query) : notAllowed();
    }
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

  #start(namespace: string, body: string, query: URLSearchParams): KubernetesReply {
    const { metadata, spec } = parseTree(body);
    const fault = findDecodingFault(spec, query.get("fieldValidation") === "Strict");
    if (fault !== undefined) {
      return failure(400, "BadRequest", `Job in version "v1" cannot be handled as a Job: ${fault}`);
    }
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
    if (query.has("dryRun")) return json(201, object);
    this.#jobs.set(`${namespace}/${name}`, { uid, object, message: this.failure });
    if (this.failure === undefined) this.passed += 1;
    return json(201, object);
  }
}
