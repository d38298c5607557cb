// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Requests and replies of an emulated Kubernetes API.
 *
 * @module
 */

/** The user and groups in the client certificate. */
export interface KubernetesUser {
  readonly name: string;
  readonly groups: readonly string[];
}

/** A request. */
export interface KubernetesRequest {
  readonly method: string;
  /** Without the query. */
  readonly path: string;
  readonly query: URLSearchParams;
  readonly user: KubernetesUser | undefined;
  /** Whether the client asks for rows to print, as `kubectl get` does. */
  readonly wantsTable?: boolean;
  readonly body: string;
}

/** A reply: one text, or a stream of lines that ends with the connection. */
export interface KubernetesReply {
  readonly status: number;
  readonly contentType: string;
  readonly body: string | ReadableStream<string>;
  /** Why an `exec` has failed. The API server upgrades the connection before it calls the kubelet. */
  readonly execError?: string;
}

/** Answers a request in place of the emulated API, which `next` asks. */
export type KubernetesInterceptor = (
  request: KubernetesRequest,
  next: () => KubernetesReply,
) => KubernetesReply;

/** Creates a JSON reply. */
export function json(status: number, value: unknown): KubernetesReply {
  return { status, contentType: "application/json", body: JSON.stringify(value) };
}

/** Creates a Table object, which kubectl prints. Each row has its object's metadata. */
export function table(
  columns: readonly string[],
  rows: readonly { readonly cells: readonly string[]; readonly metadata: unknown }[],
  resourceVersion = "",
): unknown {
  const apiVersion = "meta.k8s.io/v1";
  return {
    kind: "Table",
    apiVersion,
    metadata: { resourceVersion },
    columnDefinitions: columns.map((name) => ({ name, type: "string" })),
    rows: rows.map(({ cells, metadata }) => ({
      cells,
      object: { kind: "PartialObjectMetadata", apiVersion, metadata },
    })),
  };
}

/** An error response in the format of the real API server. */
export function failure(
  code: number,
  reason: string,
  message: string,
  details?: unknown,
): KubernetesReply {
  return json(code, {
    kind: "Status",
    apiVersion: "v1",
    metadata: {},
    status: "Failure",
    message,
    reason,
    ...(details === undefined ? {} : { details }),
    code,
  });
}

/** Parses JSON. Returns `undefined` if it is invalid. */
export function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}

/** The 404 reply for an unknown path. */
export function notFound(): KubernetesReply {
  return failure(404, "NotFound", "the server could not find the requested resource");
}

/** The 405 reply for an unsupported method. */
export function notAllowed(): KubernetesReply {
  const message = "the server does not allow this method on the requested resource";
  return failure(405, "MethodNotAllowed", message);
}
