// SPDX-License-Identifier: AGPL-3.0-or-later

/** The gRPC service that reads pods, their logs and events as the calling user. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { asText, asTree, asTrees, type Tree } from "../../../adapters/kubernetes/objects.ts";
import {
  type GetPodLogRequest,
  type ListEventsRequest,
  type ListPodsRequest,
  WorkloadService,
} from "../../../proto/gen/batuta/workloads_pb.ts";
import {
  type CallContext,
  implementStrictService,
  type Service,
} from "../../../lib/rpc/grpc/service.ts";
import {
  type CallerReadOptions,
  readAsCaller,
  streamAsCaller,
} from "../../proxy/kubernetes/caller_reads.ts";
import { linesOf, MAX_LOG_BYTES } from "./log_lines.ts";
import { countOf, detailsOfPod, eventOf, podsOfTable } from "./objects.ts";

const MAX_PAGE = 500;
const MAX_PAGE_TOKEN = 4_096;
const DEFAULT_TAIL = 1_000;
const MAX_TAIL = 10_000;
/** Each request holds a connection to a control plane, and up to a page of objects in memory. */
const MAX_OPEN_PER_ACCOUNT = 32;
const TABLE = "application/json;as=Table;v=v1;g=meta.k8s.io";

function invalid(field: string, rule: string, value: string | number): CodedError {
  const shown = JSON.stringify(value).slice(0, 80);
  return new CodedError("invalidArgument", `The ${field} must be ${rule}: got ${shown}`);
}

/** Names become parts of paths and selectors. */
function nameOf(field: string, given: string, isRequired = false): string {
  const name = given.trim().toLowerCase();
  if (name === "" && !isRequired || /^[a-z0-9][a-z0-9.-]{0,252}$/.test(name)) return name;
  throw invalid(field, 'a Kubernetes name of letters, digits, "-" and "."', given);
}

function withoutEmpty(values: Readonly<Record<string, string | number | boolean>>): string[][] {
  return Object.entries(values).flatMap(([key, value]) => value ? [[key, String(value)]] : []);
}

function pageTarget(
  plural: string,
  { namespace: given, pageSize, pageToken }: ListPodsRequest | ListEventsRequest,
  fields: Readonly<Record<string, string>>,
): string {
  if (pageSize > MAX_PAGE) throw invalid("page size", `at most ${MAX_PAGE}`, pageSize);
  if (pageToken.length > MAX_PAGE_TOKEN) throw invalid("page token", "from a reply", pageToken);
  const namespace = nameOf("namespace", given);
  const query = new URLSearchParams(withoutEmpty({
    limit: pageSize || MAX_PAGE,
    continue: pageToken,
    fieldSelector: withoutEmpty(fields).map((pair) => pair.join("=")).join(),
  }));
  return `/api/v1${namespace && `/namespaces/${namespace}`}/${plural}?${query}`;
}

function podPath(pod: { readonly namespace: string; readonly name: string }): string {
  const namespace = nameOf("namespace", pod.namespace, true);
  return `/api/v1/namespaces/${namespace}/pods/${nameOf("pod", pod.name, true)}`;
}

function logTarget(request: GetPodLogRequest): string {
  const { previous, follow, tailLines } = request;
  if (tailLines > MAX_TAIL) throw invalid("number of lines", `at most ${MAX_TAIL}`, tailLines);
  const query = new URLSearchParams(withoutEmpty({
    container: nameOf("container", request.container),
    previous,
    follow,
    tailLines: tailLines || DEFAULT_TAIL,
    limitBytes: MAX_LOG_BYTES,
  }));
  return `${podPath(request)}/log?${query}`;
}

/** Creates the service. */
export function createWorkloadService(options: CallerReadOptions): Service {
  const open = new Map<string, number>();
  /** Counts a request of the caller's account until the returned function is called. */
  const enter = (call: CallContext): () => void => {
    const { identity } = options.authorizer.principalOf(call);
    const count = open.get(identity) ?? 0;
    if (count >= MAX_OPEN_PER_ACCOUNT) {
      const message = `"${identity}" has ${count} lists or logs of pods open; close some of them`;
      throw new CodedError("resourceExhausted", message);
    }
    open.set(identity, count + 1);
    return () => {
      const left = (open.get(identity) ?? 1) - 1;
      if (left === 0) open.delete(identity);
      else open.set(identity, left);
    };
  };
  const read = (call: CallContext, request: Parameters<typeof readAsCaller>[2]): Promise<Tree> => {
    const leave = enter(call);
    return readAsCaller(options, call, request).finally(leave);
  };
  return implementStrictService(WorkloadService, {
    async listPods(request, call) {
      const target = pageTarget("pods", request, { "spec.nodeName": nameOf("node", request.node) });
      const table = await read(call, { cluster: request.cluster, target, accept: TABLE });
      const { continue: next, remainingItemCount } = asTree(table.metadata);
      const pods = podsOfTable(table);
      return { pods, nextPageToken: asText(next), remaining: countOf(remainingItemCount) };
    },
    getPod: async (request, call) =>
      detailsOfPod(await read(call, { cluster: request.cluster, target: podPath(request) })),
    async listEvents(request, call) {
      const [pod, node] = [nameOf("pod", request.pod), nameOf("node", request.node)];
      const target = pageTarget("events", request, {
        "involvedObject.kind": pod && "Pod",
        "involvedObject.name": pod,
        type: request.warningsOnly ? "Warning" : "",
      });
      const { items, metadata } = await read(call, { cluster: request.cluster, target });
      // Kubernetes has no field selector for the node that reported an event.
      const events = asTrees(items).map(eventOf).filter((each) => !node || each.node === node);
      return { events, nextPageToken: asText(asTree(metadata).continue) };
    },
    async *getPodLog(request, call) {
      const log = { cluster: request.cluster, target: logTarget(request) };
      const [leave, done] = [enter(call), new AbortController()];
      try {
        const signal = AbortSignal.any([call.signal, done.signal]);
        const body = await streamAsCaller(options, call, log, signal);
        yield { lines: [] };
        for await (const lines of linesOf(body)) yield { lines };
      } finally {
        done.abort();
        leave();
      }
    },
  });
}
