// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sends a GET request to a Service through the API server's proxy. @module */

import { setListeningTimeout } from "../../lib/base/event_loop_lag.ts";
import { CodedError } from "../../lib/base/errors.ts";
import { readText } from "../../lib/rpc/http1/client.ts";
import type { KubernetesCaller } from "./caller.ts";
import { parseTree } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** A port of a Service, by its number or its name. */
export interface ServicePort {
  readonly namespace: string;
  readonly service: string;
  readonly port: string;
}

/** The request, and the limits of its response. */
export interface ServiceRequest extends ServicePort {
  /** The percent-encoded path and query. */
  readonly path: string;
  /** The limit for the body of a successful response. With 0, that body is not read. */
  readonly maxBytes: number;
  /** For all control planes together. */
  readonly timeoutMs: number;
}

/** A response, whatever its status. Redirects are not followed. */
export interface ServiceReply {
  readonly status: number;
  readonly text: string;
  /** The API server has sent this error itself, so the request did not reach the Service. */
  readonly isFromApiServer: boolean;
}

/** The call that reaches a Service. */
export interface ServiceProxyCalls {
  /** Throws `unavailable` or `deadlineExceeded` without a response, `resourceExhausted` for a large one. */
  getFromService(
    target: KubernetesTarget,
    request: ServiceRequest,
    options: { readonly signal: AbortSignal },
  ): Promise<ServiceReply>;
}

/** A larger error response is not one of the API server. */
const MAX_STATUS_BYTES = 16 * 1024;

/** Creates the client. */
export function serviceProxyCalls(caller: Pick<KubernetesCaller, "stream">): ServiceProxyCalls {
  return {
    getFromService: async (target, request, { signal }) => {
      const { namespace, service, port, path, maxBytes, timeoutMs } = request;
      const ended = new AbortController();
      const cancelTimeout = setListeningTimeout(() => ended.abort(), timeoutMs);
      try {
        const response = await caller.stream(target, {
          method: "GET",
          target: `/api/v1/namespaces/${namespace}/services/${service}:${port}/proxy${path}`,
        }, { signal: AbortSignal.any([signal, ended.signal]) });
        const { status } = response;
        // Reading must begin even for an unwanted body, because its end frees the connection.
        const text = status < 400 && maxBytes > 0
          ? await readText(response, maxBytes)
          : await readText(response, status < 400 ? 0 : MAX_STATUS_BYTES).catch(() => "");
        const { kind, apiVersion } = parseTree(status < 400 ? "" : text);
        return { status, text, isFromApiServer: kind === "Status" && apiVersion === "v1" };
      } catch (error) {
        if (signal.aborted || !ended.signal.aborted) throw error;
        throw new CodedError("deadlineExceeded", `No answer within ${timeoutMs} ms`);
      } finally {
        cancelTimeout();
      }
    },
  };
}
