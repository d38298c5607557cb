// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads the TCP ports that the ready pods of a node declare. @module */

import { asText, asTree, asTrees, isProbePod, type Tree, valueAt } from "./objects.ts";
import { readPlacementPod } from "./placement_objects.ts";
import type { Call } from "./probe_objects.ts";

/** One declared port of one workload. */
export interface WorkloadPort {
  /** Names the workload's revision and the port. It outlasts the pod and its address. */
  readonly id: string;
  /** Such as `host port 443 of DaemonSet ingress/nginx`. */
  readonly name: string;
  readonly host: string;
  readonly port: number;
  readonly isOfHost: boolean;
  /** The last start of a container without a readiness probe, by the machine's clock; or 0. */
  readonly uncheckedSinceMs: number;
}

/**
 * Each port of a workload once. Host ports come first, because a node's settings affect them most,
 * and then the ports of DaemonSets, which a drain leaves on the node.
 */
export async function listWorkloadPorts(call: Call, node: string): Promise<WorkloadPort[]> {
  const selector = encodeURIComponent(`spec.nodeName=${node}`);
  const list = await call("GET", `/api/v1/pods?resourceVersion=0&fieldSelector=${selector}`);
  const ports = asTrees(list?.items).flatMap(portsOf).sort((a, b) => a.rank - b.rank);
  return [...Map.groupBy(ports, ({ id }) => id).values()].flatMap(([first]) => first ?? []);
}

function portsOf(object: Tree): (WorkloadPort & { readonly rank: number })[] {
  const pod = readPlacementPod(object);
  const { owners, isReady, isTerminating, isStatic, revision, workload } = pod;
  if (!isReady || isTerminating || isStatic || isProbePod(pod) || owners.includes("Job")) return [];
  const [spec, status] = [asTree(object.spec), asTree(object.status)];
  const unchecked = asTrees(spec.containers).filter(({ readinessProbe }) => !readinessProbe)
    .map(({ name }) => name);
  const uncheckedSinceMs = Math.max(
    0,
    ...asTrees(status.containerStatuses).filter(({ name }) => unchecked.includes(name))
      .map(({ state }) => Date.parse(asText(valueAt(state, "running", "startedAt"))) || 0),
  );
  const portOf = (place: "host" | "pod", host: string, port: unknown) =>
    host === "" || typeof port !== "number" || port <= 0 ? [] : [{
      id: `${revision} ${place} ${port}`,
      name: `${place === "host" ? "host port" : "port"} ${port} of ${workload}`,
      host,
      port,
      isOfHost: place === "host",
      uncheckedSinceMs,
      rank: place === "host" ? 0 : owners.includes("DaemonSet") ? 1 : 2,
    }];
  return asTrees(spec.containers).flatMap(({ ports }) => asTrees(ports))
    .filter(({ protocol = "TCP" }) => protocol === "TCP")
    .flatMap(({ containerPort, hostPort, hostIP }) => {
      const bound = asText(hostIP).replace(/^(?:0\.0\.0\.0|::)$/, "");
      // From a pod on another node, a loopback address is that pod's own.
      const host = /^(?:127\.|::1$)/.test(bound) ? "" : bound || asText(status.hostIP);
      return spec.hostNetwork === true ? portOf("host", host, containerPort) : [
        ...portOf("host", host, hostPort),
        ...portOf("pod", asText(status.podIP), containerPort),
      ];
    });
}
