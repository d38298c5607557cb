// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads and changes the labels and taints of a Node. @module */

import { assertSuccess } from "./api_errors.ts";
import type { CallOptions, KubernetesCaller } from "./caller.ts";
import { asText, asTrees, parseTree, readLabels, type Tree, valueAt } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** A Node's labels and taints, or a change of them. */
export interface LabelsAndTaints {
  readonly name: string;
  /** A change fails if the Node has another version, because it replaces the list of taints. */
  readonly resourceVersion: string;
  /** In a change, `null` removes a label, and labels that are not listed stay. */
  readonly labels: Readonly<Record<string, string | null>>;
  readonly taints: readonly Tree[];
}

/** The calls. */
export interface NodeMetadataCalls {
  /** Returns `undefined` if the Node does not exist. */
  readNodeMetadata(
    target: KubernetesTarget,
    name: string,
    options?: CallOptions,
  ): Promise<LabelsAndTaints | undefined>;
  patchNodeMetadata(
    target: KubernetesTarget,
    change: LabelsAndTaints,
    options?: CallOptions,
  ): Promise<void>;
}

/** Creates the calls. */
export function nodeMetadataCalls(caller: KubernetesCaller): NodeMetadataCalls {
  const pathOf = (name: string): string => `/api/v1/nodes/${encodeURIComponent(name)}`;
  return {
    async readNodeMetadata(target, name, options) {
      const reply = await caller.call(target, { method: "GET", target: pathOf(name) }, options);
      if (reply.status === 404) return undefined;
      assertSuccess(`read node "${name}"`, target, reply);
      const node = parseTree(reply.text);
      return {
        name,
        resourceVersion: asText(valueAt(node, "metadata", "resourceVersion")),
        labels: readLabels(node),
        taints: asTrees(valueAt(node, "spec", "taints")),
      };
    },
    async patchNodeMetadata(target, { name, resourceVersion, labels, taints }, options) {
      const reply = await caller.call(target, {
        method: "PATCH",
        target: pathOf(name),
        headers: { "content-type": "application/merge-patch+json" },
        body: JSON.stringify({ metadata: { resourceVersion, labels }, spec: { taints } }),
      }, options);
      assertSuccess(`change the labels and taints of node "${name}"`, target, reply);
    },
  };
}
