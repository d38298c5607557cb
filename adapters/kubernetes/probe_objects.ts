// SPDX-License-Identifier: AGPL-3.0-or-later

/** What all probe pods and their Services have in common, and how they are deleted. @module */

import { assertSuccess } from "./api_errors.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import {
  asText,
  asTrees,
  parseTree,
  PROBE_LABELS,
  readLabels,
  type Tree,
  valueAt,
} from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** Talos exempts this namespace from Pod Security admission. */
export const NAMESPACE = "/api/v1/namespaces/kube-system";
export const ANNOTATION_RUN = "batuta.altlinux.org/run";
/** Groups the objects that test one machine. */
export const LABEL_GROUP = "batuta.altlinux.org/probe";

/**
 * Meets the restricted Pod Security profile, unless a pod adds the host network. Without a
 * priority, the kubelet preempts no other pod for it.
 */
export const POD_SPEC = {
  restartPolicy: "Never",
  terminationGracePeriodSeconds: 0,
  automountServiceAccountToken: false,
  enableServiceLinks: false,
  tolerations: [{ operator: "Exists" }],
  securityContext: {
    runAsUser: 65_535,
    runAsGroup: 65_535,
    runAsNonRoot: true,
    seccompProfile: { type: "RuntimeDefault" },
  },
} as const;

/** Policies demand requests and limits. With requests of zero, a fully booked node admits the pod. */
export const CONTAINER_SPEC = {
  resources: { requests: { cpu: "0", memory: "0" }, limits: { cpu: "500m", memory: "128Mi" } },
  securityContext: {
    allowPrivilegeEscalation: false,
    capabilities: { drop: ["ALL"] },
    readOnlyRootFilesystem: true,
  },
} as const;

/** Returns `undefined` if the object is missing, or exists already. Throws for other failures. */
export type Call = (method: string, path: string, body?: unknown) => Promise<Tree | undefined>;

/** Binds the calls to a cluster. */
export function callWith(
  caller: Pick<KubernetesCaller, "call">,
  target: KubernetesTarget,
  options: CallOptions | undefined,
): Call {
  return async (method, path, body) => {
    const content = body === undefined
      ? {}
      : { headers: { "content-type": "application/json" }, body: JSON.stringify(body) };
    const reply = await caller.call(target, { method, target: path, ...content }, options);
    if (reply.status === (method === "POST" ? 409 : 404)) return undefined;
    assertSuccess("run a probe pod", target, reply);
    return parseTree(reply.text);
  };
}

/** The probe objects of all groups, by name. */
export async function listProbeObjects(call: Call, plural: string): Promise<Map<string, Tree>> {
  const selector = encodeURIComponent(Object.entries(PROBE_LABELS).flat().join("="));
  const list = await call("GET", `${NAMESPACE}/${plural}?labelSelector=${selector}`);
  return new Map(
    asTrees(list?.items).map((each) => [asText(valueAt(each, "metadata", "name")), each]),
  );
}

/** Does not wait for the kubelet, which may be down. */
export async function deleteObject(call: Call, plural: string, name: string): Promise<void> {
  await call("DELETE", `${NAMESPACE}/${plural}/${encodeURIComponent(name)}?gracePeriodSeconds=0`);
}

/** Deletes a group, and all groups whose pods have expired, as after a restore of the state. */
export async function deleteGroup(call: Call, group: string): Promise<void> {
  const services = await listProbeObjects(call, "services");
  const pods = await listProbeObjects(call, "pods");
  const groupOf = (object: Tree): string | undefined => readLabels(object)[LABEL_GROUP];
  const inUse = new Set(pods.values().filter((pod) => !hasExpired(pod)).map(groupOf));
  inUse.delete(group);
  for (const [plural, objects] of Object.entries({ services, pods })) {
    const unused = [...objects].filter(([, object]) => !inUse.has(groupOf(object)));
    await Promise.all(unused.map(([name]) => deleteObject(call, plural, name)));
  }
}

/** Whether the kubelet has ended a pod at its deadline. */
export function hasExpired(pod: Tree): boolean {
  return valueAt(pod, "status", "reason") === "DeadlineExceeded";
}
