// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Detects files for other tools (cluster templates, Talos configurations, Kubernetes manifests)
 * that are passed to `batuta ctl apply`, and tells the user how to apply them.
 *
 * @module
 */

import type { YamlNode } from "../../lib/lang/yaml/node.ts";

/** Kinds of cluster templates, which have no `apiVersion`. */
const TEMPLATE_KINDS = new Set(["Cluster", "ControlPlane", "Workers", "Machine"]);

/** Advice for a document that is not a resource; `undefined` if its kind is not recognized. */
export function describeForeign(node: YamlNode): string | undefined {
  if (node.kind === "seq") {
    const isPatch = node.items.some((item) =>
      item.kind === "map" && item.entries.some(({ key }) => key === "op")
    );
    return isPatch
      ? "it is a JSON 6902 patch, which Talos does not support for multi-document configurations; put the part " +
        "of the configuration that you want to change into spec.data of a ConfigPatches.omni.sidero.dev"
      : undefined;
  }
  if (node.kind !== "map") return undefined;
  const textOf = (wanted: string) => {
    const value = node.entries.find(({ key }) => key === wanted)?.value;
    return value?.kind === "scalar" ? value.text : undefined;
  };
  const kind = textOf("kind");
  const apiVersion = textOf("apiVersion");
  if (apiVersion === undefined && kind !== undefined && TEMPLATE_KINDS.has(kind)) {
    return 'it is a cluster template; load it with "omnictl cluster template sync --file"';
  }
  const isMain = node.entries.some(({ key }) => key === "machine" || key === "cluster");
  if (isMain || apiVersion === "v1alpha1") {
    return "it is a machine configuration; put it as a string into spec.data of a " +
      "ConfigPatches.omni.sidero.dev";
  }
  if (apiVersion !== undefined && kind !== undefined) {
    return "it looks like a Kubernetes manifest; a Batuta resource has metadata.type " +
      "and metadata.id instead of apiVersion, kind and metadata.name; apply Kubernetes manifests " +
      'to the cluster with "kubectl apply"';
  }
  return undefined;
}
