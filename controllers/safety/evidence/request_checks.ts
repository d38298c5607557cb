// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Evaluates a health check that sends an HTTP request or a Prometheus query.
 *
 * Readers of the cluster see the result, so it has a status or a number, but no text of a response
 * and no part of a URL.
 *
 * @module
 */

import { codeOf, formatError } from "../../../lib/base/errors.ts";
import { fetchBuffered, fetchStream } from "../../../lib/base/http_client.ts";
import {
  asText,
  asTree,
  asTrees,
  parseTree,
  type Tree,
} from "../../../adapters/kubernetes/objects.ts";
import type { ServiceProxyCalls } from "../../../adapters/kubernetes/service_proxy.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { compileSampleCondition } from "../presets/condition.ts";
import type { RequestCheck } from "./request_syntax.ts";

/** The result of one run of a check of any form. Without an answer, it has neither passed nor failed. */
export type CheckResult =
  | { readonly kind: "passed"; readonly detail?: string }
  | { readonly kind: "failed" | "unanswered"; readonly cause: string };

export const PASSED: CheckResult = { kind: "passed" };

/** The result of a check that needs the API of a cluster without control planes. */
export const WITHOUT_API = unanswered("it cannot run without a Kubernetes API");

/** The request of a health check has no answer after this time. @limit Rollouts */
const REQUEST_MS = 8_000;
/** The response to the query of a health check. @limit Clusters */
const MAX_RESPONSE_BYTES = 1024 * 1024;

/** The causes of a failed connection that a message may name. The runtime's own text has the URL. */
const CONNECTION_CAUSES = /connection refused|connection reset|dns error|invalid peer certificate/i;

/** A call of the Prometheus API. */
export type PrometheusCall =
  | { readonly endpoint: "query"; readonly query: string }
  | { readonly endpoint: "status/config" };

interface Request extends Pick<RequestCheck, "address"> {
  readonly call: PrometheusCall | undefined;
}

interface Reply {
  readonly status: number;
  readonly text: string;
}

function unanswered(cause: string): CheckResult {
  return { kind: "unanswered", cause };
}

/** Sends the request of a check. Only an abort throws. */
export async function evaluateRequest(
  kubernetes: ServiceProxyCalls,
  target: KubernetesTarget | undefined,
  check: RequestCheck,
  signal: AbortSignal,
): Promise<CheckResult> {
  const call = check.query && { endpoint: "query", query: check.query.text } as const;
  const reply = await send(kubernetes, target, { ...check, call }, signal);
  if ("kind" in reply) {
    // An outage of Prometheus says nothing about the metric.
    return check.query && reply.kind === "failed" ? unanswered(reply.cause) : reply;
  }
  if (check.query !== undefined) return judgeSamples(reply, check.query.condition);
  const { status } = reply;
  if (check.status === undefined ? status < 400 : status === check.status) {
    return { kind: "passed", detail: `the response has status ${status}` };
  }
  const expected = check.status === undefined ? "" : ` instead of ${check.status}`;
  return { kind: "failed", cause: `the response has status ${status}${expected}` };
}

/** The `data` of a response of a check's Prometheus; empty after any failure. */
export async function askPrometheus(
  kubernetes: ServiceProxyCalls,
  target: KubernetesTarget | undefined,
  request: Request,
  signal: AbortSignal,
): Promise<Tree> {
  const reply = await send(kubernetes, target, request, signal);
  return "kind" in reply ? {} : asTree(parseTree(reply.text).data);
}

async function send(
  kubernetes: ServiceProxyCalls,
  target: KubernetesTarget | undefined,
  { address, call }: Request,
  signal: AbortSignal,
): Promise<Reply | CheckResult> {
  const url = new URL("url" in address ? address.url : `http://service${address.path}`);
  if (call !== undefined) {
    url.pathname = url.pathname.replace(/(?:\/api\/v1\/query)?\/*$/, `/api/v1/${call.endpoint}`);
    if (call.endpoint === "query") url.searchParams.set("query", call.query);
  }
  const maxBytes = call === undefined ? 0 : MAX_RESPONSE_BYTES;
  try {
    if ("url" in address) return await callUrl(url, maxBytes, signal);
    if (target === undefined) return WITHOUT_API;
    const path = url.pathname + url.search;
    const request = { ...address, path, maxBytes, timeoutMs: REQUEST_MS };
    const reply = await kubernetes.getFromService(target, request, { signal });
    return reply.isFromApiServer ? ofApiServer(reply.status, address) : reply;
  } catch (error) {
    if (signal.aborted || !("url" in address) && codeOf(error) === undefined) throw error;
    return unanswered(describeError(error, "url" in address));
  }
}

async function callUrl(url: URL, maxBytes: number, signal: AbortSignal): Promise<Reply> {
  const request = { isUrlSecret: true, signal };
  if (maxBytes > 0) {
    const response = await fetchBuffered(url, { ...request, maxBytes, timeoutMs: REQUEST_MS });
    return { status: response.status, text: await response.text() };
  }
  const limited = AbortSignal.any([signal, AbortSignal.timeout(REQUEST_MS)]);
  const response = await fetchStream(url, { ...request, signal: limited });
  await response.body?.cancel();
  return { status: response.status, text: "" };
}

function describeError(error: unknown, isUrl: boolean): string {
  if (codeOf(error) === "resourceExhausted") return "the response is larger than 1 MiB";
  if (!isUrl) return "the Service does not answer through the API server";
  if (error instanceof Deno.errors.NotCapable) {
    return "the server's permissions.allowedHosts lacks the host of the URL";
  }
  const [cause = "no response"] = CONNECTION_CAUSES.exec(formatError(error)) ?? [];
  return `the server cannot call the URL: ${cause.toLowerCase()}`;
}

function ofApiServer(
  status: number,
  { namespace, service, port }: Exclude<RequestCheck["address"], { url: string }>,
): CheckResult {
  const name = `Service ${namespace}/${service}`;
  if (status === 404) return { kind: "failed", cause: `there is no ${name}` };
  return status === 503
    ? { kind: "failed", cause: `the API server reaches no ready pod of ${name} on port ${port}` }
    : unanswered(`the API server answers with status ${status}`);
}

/** Every sample must meet the condition. An empty result and NaN are no answer. */
function judgeSamples({ status, text }: Reply, condition: string): CheckResult {
  if (status === 400) return unanswered("Prometheus refuses the query with status 400");
  if (status !== 200) return unanswered(`the response to the query has status ${status}`);
  const { status: outcome, data } = parseTree(text);
  const { resultType, result } = asTree(data);
  if (outcome !== "success") return unanswered("the response is not from a Prometheus API");
  if (resultType !== "vector" && resultType !== "scalar") {
    return unanswered("the query must return an instant vector or a scalar");
  }
  const samples = resultType === "scalar" ? [result] : asTrees(result).map(({ value }) => value);
  if (samples.length === 0) return unanswered("the query returns no series");
  const values = samples.map((sample) =>
    parseFloat(asText(Array.isArray(sample) ? sample[1] : "").replace(/Inf$/, "Infinity"))
  );
  const holds = compileSampleCondition(condition);
  for (const value of values.filter((each) => !Number.isNaN(each))) {
    const verdict = holds(value);
    if (typeof verdict === "string") return unanswered(`the condition has an error: ${verdict}`);
    if (!verdict) {
      return {
        kind: "failed",
        cause: `the condition does not hold for the value ${rounded(value)}`,
      };
    }
  }
  if (values.some(Number.isNaN)) return unanswered("the query returns NaN");
  const sorted = values.map(rounded).sort((a, b) => a - b);
  const detail = sorted.length === 1
    ? `the value is ${sorted[0]}`
    : `the ${sorted.length} values are from ${sorted[0]} to ${sorted.at(-1)}`;
  return { kind: "passed", detail };
}

function rounded(value: number): number {
  return Number(value.toPrecision(6));
}
