// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Deploys the service exposer DaemonSet, which opens exposed Service ports on the tunnel addresses.
 *
 * @module
 */

import type { Clock } from "../../../lib/base/clock.ts";
import { CodedError } from "../../../lib/base/errors.ts";
import { type Controller, defineController } from "../../../lib/cosi/controller.ts";
import { many, one } from "../../../lib/cosi/inputs.ts";
import { type Plan, wait } from "../../../lib/cosi/plan.ts";
import type { KubernetesTarget } from "../../../adapters/kubernetes/target.ts";
import { type Manifest, parseManifests } from "../../../lib/lang/yaml/manifests.ts";
import { Cluster } from "../../../resources/cluster/cluster.ts";
import { LoadBalancerStatus } from "../../../resources/cluster/cluster_endpoint.ts";
import {
  ClusterWorkloadProxyStatus,
  ExposedService,
  KubernetesServices,
} from "../../../resources/kubernetes/services.ts";
import { LABEL_CLUSTER } from "../../../resources/labels.ts";
import { ClusterReason } from "../../../resources/reasons/cluster.ts";
import { findKubernetesTarget, KUBERNETES_TARGET_INPUTS } from "../../shared/kubernetes_target.ts";
import type { KubernetesAdapters } from "../adapters.ts";
import { findWriteBlocker } from "../write_blocker.ts";
import { CLUSTER_HOLDS } from "../../shared/holds.ts";

const NAME = "batuta-service-exposer";

function manifestsOf({ image, network }: KubernetesAdapters["exposer"]): Manifest[] {
  const rbac = "rbac.authorization.k8s.io";
  const metadata = { name: NAME, namespace: "kube-system" };
  const labels = { "app.kubernetes.io/name": NAME };
  const pod = {
    serviceAccountName: NAME,
    hostNetwork: true,
    dnsPolicy: "ClusterFirstWithHostNet",
    tolerations: [{ operator: "Exists" }],
    containers: [{
      name: "exposer",
      image,
      args: [
        "--annotation-key=omni-kube-service-exposer.sidero.dev/port",
        `--bind-cidrs=${network}`,
      ],
    }],
  };
  const items = [
    { apiVersion: "v1", kind: "ServiceAccount", metadata },
    {
      apiVersion: `${rbac}/v1`,
      kind: "ClusterRole",
      metadata: { name: NAME },
      rules: [{ apiGroups: [""], resources: ["services"], verbs: ["get", "list", "watch"] }],
    },
    {
      apiVersion: `${rbac}/v1`,
      kind: "ClusterRoleBinding",
      metadata: { name: NAME },
      roleRef: { apiGroup: rbac, kind: "ClusterRole", name: NAME },
      subjects: [{ kind: "ServiceAccount", ...metadata }],
    },
    {
      apiVersion: "apps/v1",
      kind: "DaemonSet",
      metadata,
      spec: { selector: { matchLabels: labels }, template: { metadata: { labels }, spec: pod } },
    },
  ];
  return parseManifests(JSON.stringify({ kind: "List", items }));
}

export function exposerController(
  { manifests, exposer, clock }: KubernetesAdapters & { readonly clock: Clock },
): Controller {
  const sync = async (target: KubernetesTarget, wanted: Manifest[], signal: AbortSignal) => {
    const options = {
      inventory: NAME,
      fieldManager: "batuta",
      isDryRun: false,
      isForced: true,
      adopts: "unowned",
      leftovers: "delete",
    } as const;
    for await (const { error } of manifests.sync(target, wanted, options, signal)) {
      if (error !== undefined) throw new CodedError("failedPrecondition", error);
    }
  };
  return defineController({
    name: "kubernetes.WorkloadProxyStatusController",
    primary: KubernetesServices,
    inputs: {
      ...KUBERNETES_TARGET_INPUTS,
      cluster: one(Cluster),
      holds: CLUSTER_HOLDS,
      balancer: one(LoadBalancerStatus),
      services: many(ExposedService, LABEL_CLUSTER),
    },
    output: ClusterWorkloadProxyStatus,
    gather: async ({ metadata }, reader, { inputs: { balancer, holds } }) => ({
      standstill: findWriteBlocker({ holds, nowMs: clock.nowMs() }),
      target: balancer?.spec.healthy ? await findKubernetesTarget(metadata.id, reader) : undefined,
    }),
    plan: (
      { metadata },
      { target, services, standstill: writeBlocker },
    ): Plan<typeof ClusterWorkloadProxyStatus, KubernetesTarget> =>
      target === undefined ? wait(ClusterReason.KubernetesAPINotReady()) : {
        kind: "write",
        labels: { [LABEL_CLUSTER]: metadata.id },
        spec: { numExposedServices: services.filter(({ spec }) => spec.error === "").length },
        ...(writeBlocker === undefined ? { action: target } : { waiting: writeBlocker.reason }),
        retryAfterMs: writeBlocker?.retryAfterMs ?? 10 * 60_000,
      },
    act: (_services, target, { signal }) => sync(target, manifestsOf(exposer), signal),
    finalize: async (
      _services,
      { facts: { cluster, target, standstill: writeBlocker }, signal },
    ) => {
      if (cluster?.metadata.phase !== "running") return;
      if (writeBlocker !== undefined) return writeBlocker;
      if (target === undefined) {
        return wait(ClusterReason.KubernetesAPINotReady());
      }
      await sync(target, [], signal);
    },
  });
}
