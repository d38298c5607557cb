// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Turns the output of `helm template` into manifests that the server can apply as they are.
 *
 * `helm install` gives objects their namespace, and `helm template` does not. The text is edited in
 * place, so that scalars keep their quotes.
 *
 * @module
 */

import { HOOK_ANNOTATION, parseHookEvents } from "../../lib/lang/yaml/helm_hooks.ts";
import type { YamlNode } from "../../lib/lang/yaml/node.ts";
import { parseYaml } from "../../lib/lang/yaml/parse.ts";
import type { ChartRequest } from "./content.ts";

/** The server ignores the namespace of any other kind that is not namespaced. */
const CLUSTER_KINDS = /^(?:CustomResourceDefinition|Namespace|ClusterRole|ClusterRoleBinding)$/;

function nodeAt(node: YamlNode | undefined, ...path: readonly string[]): YamlNode | undefined {
  return path.reduce(
    (parent, key) =>
      parent?.kind === "map" ? parent.entries.find((entry) => entry.key === key)?.value : undefined,
    node,
  );
}

function textAt(node: YamlNode, ...path: readonly string[]): string | undefined {
  const found = nodeAt(node, ...path);
  return found?.kind === "scalar" ? found.text : undefined;
}

function eventsOf(node: YamlNode): string {
  return parseHookEvents(textAt(node, "metadata", "annotations", HOOK_ANNOTATION)).join();
}

/** `kubectl` and older servers would apply any other hook, such as an uninstall Job. */
function isInstalled(node: YamlNode): boolean {
  return node.kind === "map" && /^$|install|upgrade/.test(eventsOf(node));
}

function documentsOf(output: string): { node: YamlNode; start: number; text: string }[] {
  const text = output.replace(/\r\n?/g, "\n");
  const { roots } = parseYaml(text);
  return roots.map(({ node, start }, index) => ({
    node,
    start,
    text: text.slice(start, roots[index + 1]?.start),
  }));
}

function nameOf(node: YamlNode): string {
  const metadata = ["namespace", "name"].map((key) => textAt(node, "metadata", key));
  return [textAt(node, "kind"), ...metadata].join("/");
}

/** The upgrade hooks that a chart renders only with `.Release.IsUpgrade`. */
export function upgradeOnlyHooks(install: string, upgrade: string): string {
  const known = new Set(documentsOf(install).map(({ node }) => nameOf(node)));
  return documentsOf(upgrade).filter(({ node }) =>
    /upgrade/.test(eventsOf(node)) && !/install/.test(eventsOf(node)) && !known.has(nameOf(node))
  ).map(({ text }) => text).join("");
}

/** The offsets of the `metadata` mappings that need a namespace, from last to first. */
function offsetsWithoutNamespace(node: YamlNode): number[] {
  const items = nodeAt(node, "items");
  const kind = textAt(node, "kind") ?? "";
  if (kind.endsWith("List") && items?.kind === "seq") {
    return items.items.flatMap(offsetsWithoutNamespace).sort((a, b) => b - a);
  }
  const metadata = nodeAt(node, "metadata");
  const isNeeded = !CLUSTER_KINDS.test(kind) && nodeAt(metadata, "namespace") === undefined;
  return isNeeded && metadata?.kind === "map" ? [metadata.offset] : [];
}

function insertNamespace(text: string, at: number, namespace: string): string {
  const field = `"namespace": "${namespace}"`;
  if (text[at] === "{") return `${text.slice(0, at + 1)}${field}, ${text.slice(at + 1)}`;
  const indent = " ".repeat(at - text.lastIndexOf("\n", at) - 1);
  return `${text.slice(0, at)}namespace: "${namespace}"\n${indent}${text.slice(at)}`;
}

/**
 * Drops the hooks that no installation or upgrade runs, and puts objects in the release's namespace.
 *
 * @throws CodedError `invalidArgument` if the output is not YAML.
 */
export function manifestsOfChart(
  output: string,
  { namespace, createNamespace }: Pick<ChartRequest, "namespace" | "createNamespace">,
): string {
  const roots = documentsOf(output);
  const documents = roots.flatMap(({ node, start, text }) =>
    isInstalled(node)
      ? offsetsWithoutNamespace(node).reduce(
        (document, offset) => insertNamespace(document, offset - start, namespace),
        text,
      )
      : []
  );
  const hasNamespace = roots.some(({ node }) =>
    textAt(node, "kind") === "Namespace" && textAt(node, "metadata", "name") === namespace
  );
  const created = `apiVersion: v1\nkind: Namespace\nmetadata:\n  name: "${namespace}"\n`;
  return (createNamespace && !hasNamespace ? created : "") + documents.join("");
}
