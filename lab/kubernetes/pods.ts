// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Pods with their logs, events and eviction, as an emulated control plane shows them.
 *
 * @module
 */

import {
  failure,
  json,
  type KubernetesReply,
  type KubernetesRequest,
  notAllowed,
  notFound,
  parseJson,
} from "./messages.ts";
import { isTree } from "../machine_config.ts";
import { listOrWatch } from "./collection.ts";
import { answerLog } from "./container_log.ts";
import { selectPage } from "./paging.ts";
import { renderPod, renderPodEvents, renderPodTable } from "./pod_object.ts";
import type { PodRecord, PodTable } from "./pod_table.ts";

const EVICTION = /^\/api\/v1\/namespaces\/([a-z0-9-]+)\/pods\/([a-z0-9.-]+)\/eviction$/;

const LIST = /^\/api\/v1(?:\/namespaces\/([a-z0-9.-]+))?\/(pods|events)$/;
const POD = /^\/api\/v1\/namespaces\/([a-z0-9-]+)\/pods\/([a-z0-9.-]+)(\/log)?$/;

const POD_FIELDS = ["spec.nodeName", "status.phase"];
const EVENT_FIELDS = [
  ...["kind", "namespace", "name", "uid"].map((field) => `involvedObject.${field}`),
  ...["reason", "type"],
];

function list(
  { path, query, wantsTable }: KubernetesRequest,
  pods: PodTable,
  nowMs: number,
): KubernetesReply {
  const [, namespace, plural] = LIST.exec(path) ?? [];
  const records = pods.list().filter((pod) => pod.namespace === (namespace ?? pod.namespace));
  if (plural === "events") {
    const events = records.flatMap((pod) => renderPodEvents(pod, nowMs));
    const page = selectPage(events, query, EVENT_FIELDS, nowMs);
    return "items" in page ? json(200, { kind: "EventList", apiVersion: "v1", ...page }) : page;
  }
  const page = selectPage(records.map(renderPod), query, POD_FIELDS, nowMs);
  if (!("items" in page)) return page;
  return json(
    200,
    wantsTable ? renderPodTable(page, nowMs) : { kind: "PodList", apiVersion: "v1", ...page },
  );
}

/** The watch cache has an index by node, and ignores `limit`. */
function fromWatchCache(
  request: KubernetesRequest,
  pods: PodTable,
  nowMs: number,
): KubernetesReply {
  const query = new URLSearchParams({ fieldSelector: request.query.get("fieldSelector") ?? "" });
  const node = /^spec\.nodeName=([^=,]*)$/.exec(query.get("fieldSelector") ?? "")?.[1];
  let records = pods.list(node);
  const select = () => selectPage(records.map(renderPod), query, POD_FIELDS, nowMs);
  const first = select();
  const list = (page = select()) => "items" in page ? page.items : [];
  const subscribe = (listener: () => void) =>
    pods.changed.subscribe(() => {
      const before = records;
      records = pods.list(node);
      if (JSON.stringify(records) !== JSON.stringify(before)) listener();
    });
  return "items" in first ? listOrWatch(request, "Pod", list, subscribe) : first;
}

/** As in the kubelet, a container that waits for a restart has the log of its last run. */
function log(
  pod: PodRecord,
  query: URLSearchParams,
  pods: PodTable,
  nowMs: () => number,
): KubernetesReply {
  const refuse = (message: string) => failure(400, "BadRequest", message);
  const names = pod.containers.map(({ name }) => name);
  const name = query.get("container") ?? (names.length === 1 ? names[0] : undefined);
  if (name === undefined) {
    return refuse(
      `a container name must be specified for pod ${pod.name}, choose one of: [${names.join(" ")}]`,
    );
  }
  const container = pod.containers.find((each) => each.name === name);
  if (container === undefined) return refuse(`container ${name} is not valid for pod ${pod.name}`);
  if (pod.node === "") return refuse(`pod ${pod.name} does not have a host assigned`);
  const { image, waiting, restarts, lastWords = "exited with code 1" } = container;
  const isPrevious = query.get("previous") === "true";
  if (isPrevious && restarts === 0) {
    return refuse(`previous terminated container "${name}" in pod "${pod.name}" not found`);
  }
  if (waiting !== "" && waiting !== "CrashLoopBackOff") {
    return refuse(`container "${name}" in pod "${pod.name}" is waiting to start: ${waiting}`);
  }
  const ending = isPrevious || waiting !== "" ? lastWords : undefined;
  return answerLog(
    { image, node: pod.node, startedMs: pod.createdMs, lastWords: ending },
    query,
    () => pods.list().some(({ uid }) => uid === pod.uid),
    nowMs,
  );
}

/** Lists pods or their events, reads a pod or its log, or evicts a pod. */
export function answerPods(
  request: KubernetesRequest,
  pods: PodTable,
  nowMs: () => number,
): KubernetesReply {
  const { method, path, query, body } = request;
  if (path === "/api/v1/pods" && (query.has("watch") || query.has("resourceVersion"))) {
    return fromWatchCache(request, pods, nowMs());
  }
  if (LIST.test(path)) return method === "GET" ? list(request, pods, nowMs()) : notAllowed();
  const [, home, wanted, isLog] = POD.exec(path) ?? [];
  if (wanted !== undefined) {
    const pod = pods.list().find(({ namespace, name }) => namespace === home && name === wanted);
    // `api.ts` serves the mirror pods that a kubelet has reported.
    if (pod === undefined || pod.owner === "Node" && !isLog) {
      return failure(404, "NotFound", `pods "${wanted}" not found`);
    }
    if (method !== "GET") return notAllowed();
    return isLog
      ? log(pod, query, pods, nowMs)
      : json(200, { kind: "Pod", apiVersion: "v1", ...renderPod(pod) });
  }
  const [, namespace, name] = EVICTION.exec(path) ?? [];
  if (namespace === undefined || name === undefined) return notFound();
  if (method !== "POST") return notAllowed();
  const eviction = parseJson(body);
  if (!isTree(eviction) || eviction.kind !== "Eviction") {
    return failure(400, "BadRequest", "the body is no Eviction");
  }
  const { deleteOptions } = eviction;
  const preconditions = isTree(deleteOptions) ? deleteOptions.preconditions : undefined;
  const uid = isTree(preconditions) ? preconditions.uid : undefined;
  return evict(pods, namespace, name, typeof uid === "string" ? uid : undefined);
}

/** Lists the PodDisruptionBudgets of all namespaces. */
export function listPodBudgets(pods: PodTable): KubernetesReply {
  const items = pods.listBudgets().map((budget) => {
    const { namespace, name, replicas, healthy, minAvailable = 0 } = budget;
    return {
      metadata: { namespace, name },
      spec: { minAvailable, selector: { matchLabels: { app: name } } },
      status: {
        expectedPods: replicas,
        desiredHealthy: minAvailable,
        currentHealthy: healthy,
        disruptionsAllowed: Math.max(0, healthy - minAvailable),
      },
    };
  });
  return json(200, { kind: "PodDisruptionBudgetList", apiVersion: "policy/v1", items });
}

/** Evicts a pod, checking its UID if given. Uses the real error texts, which clients parse. */
function evict(
  pods: PodTable,
  namespace: string,
  name: string,
  uid: string | undefined,
): KubernetesReply {
  const details = { name, kind: "pods" };
  const pod = pods.list().find((one) => one.namespace === namespace && one.name === name);
  if (pod !== undefined && uid !== undefined && uid !== pod.uid) {
    const found = `UID in precondition: ${uid}, UID in object meta: ${pod.uid}`;
    return failure(409, "Conflict", `Precondition failed: ${found}`, details);
  }
  const result = pods.evict(namespace, name);
  switch (result.kind) {
    case "notFound":
      return failure(404, "NotFound", `pods "${name}" not found`, details);
    case "evicted":
      return json(201, { kind: "Status", apiVersion: "v1", metadata: {}, status: "Success" });
    case "twoBudgets":
      return failure(
        500,
        "",
        "This pod has more than one PodDisruptionBudget, which the eviction subresource does not " +
          "support.",
      );
    case "namespaceTerminating": {
      const message = `namespace ${namespace} is being terminated`;
      return failure(
        403,
        "Forbidden",
        `pods "${name}" is forbidden: unable to create new content in namespace ${namespace} ` +
          "because it is being terminated",
        { ...details, causes: [{ reason: "NamespaceTerminating", message }] },
      );
    }
    case "blocked": {
      const message =
        `The disruption budget ${result.budget} needs ${result.needed} healthy pods ` +
        `and has ${result.healthy} currently`;
      return failure(
        429,
        "TooManyRequests",
        "Cannot evict pod as it would violate the pod's disruption budget.",
        { causes: [{ reason: "DisruptionBudget", message }] },
      );
    }
  }
}
