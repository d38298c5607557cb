// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Recognizes documents of other tools that people hand to `batuta ctl apply`, to say where each
 * belongs.
 *
 * @module
 */

import type { YamlNode } from "../../lang/yaml/node.ts";

/** Kinds of cluster templates, which have no `apiVersion`. */
const TEMPLATE_KINDS = new Set(["Cluster", "ControlPlane", "Workers", "Machine"]);

/** What a document is that is no resource, and what to do with it; `undefined` if that is unknown. */
export function describeForeign(node: YamlNode): string | undefined {
  if (node.kind === "seq") {
    const isPatch = node.items.some((item) =>
      item.kind === "map" && item.entries.some(({ key }) => key === "op")
    );
    return isPatch
      ? "it is a JSON 6902 patch, which machines with several documents do not take; write the part " +
        "of the configuration that is to change into spec.data of a ConfigPatches.omni.sidero.dev"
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
    return "it is a machine configuration; put it as a text into spec.data of a " +
      "ConfigPatches.omni.sidero.dev";
  }
  if (apiVersion !== undefined && kind !== undefined) {
    return "it has the form of a Kubernetes manifest; a resource of this server has metadata.type " +
      "and metadata.id in place of apiVersion, kind and metadata.name, and manifests of a cluster " +
      'go to it with "kubectl apply"';
  }
  return undefined;
}
