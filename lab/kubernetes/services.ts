// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Answers HTTP requests to Services. No application runs: a Service that selects a Deployment with
 * replicas answers with a description of the request, unless a test has given it a handler.
 *
 * @module
 */

import { asText, asTree, asTrees, readLabels, valueAt } from "../../adapters/kubernetes/objects.ts";
import { failure, json, type KubernetesReply, type KubernetesRequest } from "./messages.ts";
import type { ObjectTable } from "./objects.ts";

const PROXY = /^\/api\/v1\/namespaces\/([^/]+)\/services\/([^/:]+):([^/:]+)\/proxy(\/.*)?$/;

/** A request to a port of a Service, by its number or its name. */
interface ServiceRequest {
  readonly namespace: string;
  readonly name: string;
  readonly port: string;
  /** The path and the query. */
  readonly target: string;
}

/** Answers a request to the API server's service proxy; `undefined` for any other. */
export function answerServiceProxy(
  { path, query }: KubernetesRequest,
  objects: ObjectTable,
): KubernetesReply | undefined {
  const [, namespace, name = "", port = "", rest = "/"] = PROXY.exec(path) ?? [];
  if (namespace === undefined) return undefined;
  const request = { namespace, name, port, target: query.size > 0 ? `${rest}?${query}` : rest };
  if (!objects.all.has(`Service/${namespace}/${name}`)) {
    return failure(404, "NotFound", `services "${name}" not found`);
  }
  return askService(objects, request) ??
    failure(503, "ServiceUnavailable", `no endpoints available for service "${name}:${port}"`);
}

/** The response of the Service's pods; `undefined` if none listens on that port. */
export function askService(
  objects: ObjectTable,
  { namespace, name, port, target }: ServiceRequest,
): KubernetesReply | undefined {
  const { ports, selector } = asTree(objects.all.get(`Service/${namespace}/${name}`)?.spec);
  const labels = Object.entries(asTree(selector));
  const hasPort = asTrees(ports).some((each) =>
    String(each.port) === port || asText(each.name) === port
  );
  const hasPods = labels.length > 0 &&
    objects.list("Deployment", namespace).some(({ spec }) =>
      valueAt(spec, "replicas") !== 0 &&
      labels.every(([key, value]) => readLabels(asTree(valueAt(spec, "template")))[key] === value)
    );
  if (!hasPort || !hasPods) return undefined;
  return objects.handlers.get(`${namespace}/${name}`)?.(target) ??
    json(200, { service: name, port, target });
}
