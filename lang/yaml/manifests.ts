// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads manifests of Kubernetes as `kubectl apply -f` takes them: YAML or JSON, lists too. @module */

import { CodedError } from "../../base/errors.ts";
import { parseYaml } from "./parse.ts";
import { toValue } from "./value.ts";

type Tree = Readonly<Record<string, unknown>>;

/** Names an object whatever the version of its API. */
export interface ObjectName {
  /** Empty for the core API. */
  readonly group: string;
  readonly kind: string;
  readonly namespace: string;
  readonly name: string;
}

/** An object that a cluster shall have. */
export interface Manifest extends ObjectName {
  readonly version: string;
  readonly object: Tree;
}

/** Their names must fit into one ConfigMap. */
const MAX_OBJECTS = 2_000;
const MAX_PROBLEMS = 10;

function isTree(value: unknown): value is Tree {
  return typeof value === "object" && value !== null && !Array.isArray(value);
}

/** `Deployment/shop/web`. */
export function formatObjectName({ kind, namespace, name }: ObjectName): string {
  return [kind, namespace, name].filter((part) => part !== "").join("/");
}

/** The name as a key of an inventory, in the form that `talosctl` shares. */
export function objectKey({ namespace, name, group, kind }: ObjectName): string {
  return [namespace, name.replaceAll(":", "__"), group, kind].join("_");
}

/** The manifest of an object, or what it lacks. All parts of its name end up in URLs. */
export function readManifest(object: unknown): Manifest | string {
  if (!isTree(object)) return "is no mapping";
  const metadata = isTree(object.metadata) ? object.metadata : {};
  const lacking: string[] = [];
  const field = (value: unknown, form: RegExp, need: string): string => {
    if (typeof value === "string" && form.test(value)) return value;
    lacking.push(need);
    return "";
  };
  const api = field(
    object.apiVersion,
    /^(?:[a-z0-9][a-z0-9.-]*\/)?[a-z0-9-]+$/,
    "an apiVersion such as apps/v1",
  );
  const kind = field(object.kind, /^[A-Za-z][A-Za-z0-9-]*$/, "a kind such as Deployment");
  const name = field(
    metadata.name,
    /^\w[\w.:-]{0,252}$/,
    "a metadata.name of letters, digits and . : _ -",
  );
  const namespace = field(
    metadata.namespace ?? "",
    /^[a-z0-9-]{0,63}$/,
    "a metadata.namespace of small letters, digits and -",
  );
  if (lacking.length > 0) return `needs ${lacking.join(" and ")}`;
  const [version = "", group = ""] = api.split("/").reverse();
  return { group, version, kind, namespace, name, object };
}

/** Reads all documents. Throws `invalidArgument` with their lines, and quotes no value. */
export function parseManifests(text: string): Manifest[] {
  const parsed = parseYaml(text);
  // One walk for all, so that the documents share the bound on what aliases may unfold to.
  const items = parsed.roots.map(({ node }) => node);
  const documents = toValue({ kind: "seq", offset: 0, items }, parsed) as unknown[];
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
    problems.push(`${manifests.size} objects are more than the ${MAX_OBJECTS} of one group`);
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
