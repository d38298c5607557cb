// SPDX-License-Identifier: AGPL-3.0-or-later

/** The calls with which a CA rotation brings the new CA to the cluster's pods. @module */

import { assertSuccess } from "./api_errors.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { asText, parseTree, valueAt } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** The calls. */
export interface CaRotationCalls {
  /** The `ca.crt` that new pods get. */
  readPodCa(target: KubernetesTarget, options?: CallOptions): Promise<string>;
  /**
   * Makes every kube-proxy write the rules of the Service `kubernetes` again, by creating and deleting
   * an empty EndpointSlice.
   *
   * In nftables mode, kube-proxy empties the chain of an API server that shuts down. If the next
   * kube-proxy finds that chain, it leaves it empty until the Service changes.
   */
  resyncApiService(target: KubernetesTarget, options?: CallOptions): Promise<void>;
}

const POD_CA = "/api/v1/namespaces/kube-system/configmaps/kube-root-ca.crt";
const SLICE = {
  apiVersion: "discovery.k8s.io/v1",
  kind: "EndpointSlice",
  metadata: {
    name: "batuta-resync",
    labels: {
      "kubernetes.io/service-name": "kubernetes",
      "endpointslice.kubernetes.io/managed-by": "batuta",
    },
  },
  addressType: "IPv4",
  endpoints: [],
};
const SLICES = `/apis/${SLICE.apiVersion}/namespaces/default/endpointslices`;

/** Creates the calls. */
export function caRotationCalls(caller: KubernetesCaller): CaRotationCalls {
  return {
    async readPodCa(target, options) {
      const reply = await caller.call(target, { method: "GET", target: POD_CA }, options);
      assertSuccess("read the ConfigMap kube-root-ca.crt", target, reply);
      return asText(valueAt(parseTree(reply.text), "data", "ca.crt"));
    },
    async resyncApiService(target, options) {
      const own = await caller.call(
        target,
        { method: "GET", target: `${SLICES}/kubernetes` },
        options,
      );
      const { addressType = SLICE.addressType } = parseTree(own.text);
      const path = `${SLICES}/${SLICE.metadata.name}`;
      const apply = {
        method: "PATCH",
        target: `${path}?fieldManager=batuta`,
        headers: { "content-type": "application/apply-patch+yaml" },
        body: JSON.stringify({ ...SLICE, addressType }),
      };
      for (const request of [apply, { method: "DELETE", target: path }]) {
        const reply = await caller.call(target, request, options);
        assertSuccess(`write the EndpointSlice default/${SLICE.metadata.name}`, target, reply);
      }
    },
  };
}
