// SPDX-License-Identifier: AGPL-3.0-or-later

/** Connects to the Kubernetes API, and notes the API servers that are down. @module */

import type { Collection, ListObjects } from "../../adapters/kubernetes/collections.ts";
import { CodedError, codeOf, formatError } from "../../lib/base/errors.ts";
import { formatHostPort } from "../../lib/lang/host_port.ts";
import { dialTcp } from "../../lib/rpc/stream/tcp.ts";
import {
  type KubernetesAccess,
  listCollection,
  listReduced,
} from "../ctl/adoption/kubernetes_client.ts";

const DIAL_TIMEOUT_MS = 5_000;
const FROM_ETCD = "/api/v1/namespaces?fieldSelector=metadata.name%3Dkube-system";

/** The Kubernetes API of a cluster. */
export interface KubernetesApi {
  /** Lists a Kubernetes collection once. Throws a `CodedError`. */
  readonly list: ListObjects;
  /** At least one API server has answered. */
  readonly hasApi: boolean;
  /** The addresses at which an API server should listen, and that refuse connections. */
  readonly refusing: readonly string[];
}

/** A timeout proves nothing, because a firewall may allow only the Talos API. */
async function refuses({ host, port }: KubernetesAccess): Promise<boolean> {
  try {
    (await dialTcp({ hostname: host, port, signal: AbortSignal.timeout(DIAL_TIMEOUT_MS) })).close();
    return false;
  } catch (error) {
    return error instanceof Error && error.cause instanceof Deno.errors.ConnectionRefused;
  }
}

/** The route that answers first, or why none does. */
function firstAnswering(routes: readonly KubernetesAccess[]): Promise<KubernetesAccess | string> {
  // An API server tells its version also without etcd. A single route may lack further rights.
  const path = routes.length > 1 ? FROM_ETCD : "/version";
  return Promise.any(routes.map(async (each) => {
    await listCollection(each, path);
    return each;
  })).catch(({ errors: [first] }: AggregateError) => {
    if (first === undefined) return "pass --kubeconfig to read Kubernetes";
    if (codeOf(first) === undefined) throw first;
    return `cannot read Kubernetes (${formatError(first)})`;
  });
}

/**
 * Reads through the route that answers first.
 *
 * @param expected The routes at which an API server must listen.
 */
export async function connectKubernetes(
  routes: readonly KubernetesAccess[],
  expected: readonly KubernetesAccess[],
): Promise<KubernetesApi> {
  const [route, refusals] = await Promise.all([
    firstAnswering(routes),
    Promise.all(expected.map(refuses)),
  ]);
  const lists = new Map<unknown, Promise<unknown>>();
  const once = <T>(key: unknown, list: (access: KubernetesAccess) => Promise<T>): Promise<T> =>
    typeof route === "string"
      ? Promise.reject(new CodedError("unavailable", route))
      : lists.getOrInsertComputed(key, () => list(route)) as Promise<T>;
  return {
    hasApi: typeof route !== "string",
    refusing: expected.filter((_, index) => refusals[index]).map((each) => formatHostPort(each)),
    list: Object.assign((path: string) => once(path, (access) => listCollection(access, path)), {
      reduced: <T>(collection: Collection<T>) =>
        once(collection, (access) => listReduced(access, collection)),
    }),
  };
}
