// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses Kubernetes manifests as `kubectl apply -f` does: YAML or JSON, including `List` objects.
 *
 * @module
 */

import { CodedError } from "../../base/errors.ts";
import type { ScalarNode } from "./node.ts";
import { parseYaml } from "./parse.ts";
import { type Resolved, resolveScalar } from "./resolve.ts";
import { restoreStrings } from "./string_fields.ts";
import { toValue } from "./value.ts";

type Tree = Readonly<Record<string, unknown>>;

/** Identifies a Kubernetes object, independent of its API version. */
export interface ObjectName {
  /** Empty for the core API. */
  readonly group: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
}

/** A Kubernetes object to apply to a cluster. */
export interface Manifest extends ObjectName {
  readonly version: string;
  readonly object: Tree;
}

/**
 * Objects in a manifest group. The keys of all objects must fit into one inventory ConfigMap.
 *
 * @limit Clusters
 */
const MAX_OBJECTS = 2_000;
const MAX_PROBLEMS = 10;

function isTree(value: unknown): value is Tree {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** `Deployment/shop/web`. */
export function formatObjectName({ kind, namespace, name }: ObjectName): string {
  return [kind, namespace, name].filter((part) => part !== "").join("/");
}

/** Characters that a ConfigMap key cannot contain, or that would be decoded as something else. */
const ESCAPED_IN_KEYS = /^\W|[^\w.:-]|_(?=[_:])|(?<=:)_|\.(?=x[0-9a-f]+(?:\W|_|$))/gu;

/** The key of an object in an inventory. For ordinary names it is the key that `talosctl` uses. */
export function objectKey({ namespace, name, group, kind }: ObjectName): string {
  const escaped = name.replace(
    ESCAPED_IN_KEYS,
    (text) => `.x${text.codePointAt(0)?.toString(16)}.`,
  );
  return [namespace, escaped.replaceAll(":", "__"), group, kind].join("_");
}

/** Decodes the name part of an {@linkcode objectKey}. */
export function decodeKeyName(escaped: string): string {
  return escaped.replaceAll("__", ":").replace(
    /\.x((?:10|[0-9a-f])?[0-9a-f]{1,4})\./g,
    (_, code: string) => String.fromCodePoint(parseInt(code, 16)),
  );
}

/** `kubectl` reads YAML 1.1, in which these unquoted words are booleans. */
function resolveYaml11Boolean(node: ScalarNode): Resolved | undefined {
  if (node.tag === "!!bool" || (node.isPlain && node.tag === undefined)) {
    if (/^(?:y|Y|yes|Yes|YES|on|On|ON)$/.test(node.text)) return { type: "bool", value: true };
    if (/^(?:n|N|no|No|NO|off|Off|OFF)$/.test(node.text)) return { type: "bool", value: false };
  }
  return undefined;
}

/** Returns an object's manifest, or an error message. Name parts are validated for use in URLs. */
export function readManifest(object: unknown): Manifest | string {
  if (!isTree(object)) return "is not a mapping";
  const metadata = isTree(object.metadata) ? object.metadata : {};
  const lacking: string[] = [];
  const field = (value: unknown, form: RegExp, need: string): string => {
    if (typeof value === "string" && form.test(value)) return value;
    const isUnquoted = typeof value === "boolean" || typeof value === "number";
    lacking.push(isUnquoted ? `${need} (put it in quotes)` : need);
    return "";
  };
  const api = field(
    object.apiVersion,
    /^(?:[a-z0-9][a-z0-9.-]*\/)?[a-z0-9-]+$/,
    "an apiVersion such as apps/v1",
  );
  const kind = field(object.kind, /^[A-Za-z][A-Za-z0-9-]*$/, "a kind such as Deployment");
  const name = api.startsWith("rbac.authorization.k8s.io/")
    ? field(metadata.name, /^(?!\.\.?$)[^/%\p{C}]{1,253}$/u, "a metadata.name without / and %")
    : field(metadata.name, /^\w[\w.:-]{0,252}$/, "a metadata.name of letters, digits and . : _ -");
  const namespace = field(
    metadata.namespace ?? "",
    /^[a-z0-9-]{0,63}$/,
    "a metadata.namespace of lowercase letters, digits and -",
  );
  if (lacking.length > 0) return `needs ${lacking.join(" and ")}`;
  const [version = "", group = ""] = api.split("/").reverse();
  return { group, version, kind, namespace, name, object };
}

/** Reads all documents. Throws `invalidArgument` with their lines, and quotes no value. */
export function parseManifests(text: string): Manifest[] {
  const parsed = parseYaml(text);
  // Convert all documents in one pass, so that they share the limit on alias expansion.
  const items = parsed.roots.map(({ node }) => node);
  const read = (resolve: typeof resolveScalar) =>
    toValue({ kind: "seq", offset: 0, items }, parsed, resolve) as unknown[];
  let hasYaml11Boolean = false;
  const documents = read((node) => {
    const resolved = resolveYaml11Boolean(node);
    hasYaml11Boolean ||= resolved !== undefined;
    return resolved ?? resolveScalar(node);
  });
  if (hasYaml11Boolean) {
    const strings = read(resolveScalar).flatMap(objectsOf);
    documents.flatMap(objectsOf).forEach((object, index) => restoreStrings(object, strings[index]));
  }
  const manifests = new Map<string, Manifest>();
  const problems: string[] = [];
  for (const [index, document] of documents.entries()) {
    for (const manifest of objectsOf(document).map(readManifest)) {
      if (typeof manifest !== "string" && !manifests.has(objectKey(manifest))) {
        manifests.set(objectKey(manifest), manifest);
      } else if (problems.length < MAX_PROBLEMS) {
        const { line } = parsed.position(items[index]?.offset ?? 0);
        const problem = typeof manifest === "string"
          ? manifest
          : `repeats ${formatObjectName(manifest)}`;
        problems.push(`the document at line ${line} ${problem}`);
      }
    }
  }
  if (manifests.size > MAX_OBJECTS) {
    problems.push(`the group has ${manifests.size} objects; the limit is ${MAX_OBJECTS}`);
  }
  if (problems.length > 0) throw new CodedError("invalidArgument", problems.join("; "));
  return [...manifests.values()];
}

function objectsOf(document: unknown): readonly unknown[] {
  if (document === null) return [];
  return isTree(document) && typeof document.kind === "string" && document.kind.endsWith("List") &&
      Array.isArray(document.items)
    ? document.items
    : [document];
}

/** The namespaces that Kubernetes refuses to delete. */
export const UNDELETABLE_NAMESPACES: readonly string[] = ["default", "kube-system", "kube-public"];

/** Whether other objects need this one: a Namespace or a CRD. */
export function isPrerequisite({ group, kind }: ObjectName): boolean {
  return group === "" && kind === "Namespace" ||
    group === "apiextensions.k8s.io" && kind === "CustomResourceDefinition";
}

/** Whether deleting an object takes other objects or stored data with it. */
export function holdsData(name: ObjectName): boolean {
  return isPrerequisite(name) ||
    name.group === "" && /^PersistentVolume(?:Claim)?$/.test(name.kind);
}

/** Whether an object has the annotation with which Helm leaves it behind. */
export function hasKeepPolicy(object: unknown): boolean {
  const metadata = isTree(object) ? object.metadata : undefined;
  const annotations = isTree(metadata) ? metadata.annotations : undefined;
  const policy = isTree(annotations) ? annotations["helm.sh/resource-policy"] : undefined;
  return typeof policy === "string" && policy.trim().toLowerCase() === "keep";
}

/** The reasons for which pruning keeps an object, each worded to follow the object's name. */
export const KEPT_FOR = {
  helm: "has helm.sh/resource-policy: keep",
  inUse: "is needed by other objects",
  data: "holds data",
  foreign: "was written by another tool",
} as const;
