// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Keeps unquoted words such as `no` and `on` as strings in the fields of a Kubernetes object that
 * accept only strings. `kubectl` would send a boolean there, which the API server refuses.
 *
 * @module
 */

/** String fields of the built-in kinds, and lists and maps of strings. */
const STRING_FIELDS: ReadonlySet<string> = new Set([
  ...["name", "namespace", "key", "value", "values", "args", "command"],
  ...["labels", "annotations", "matchLabels", "selector", "nodeSelector"],
  ...["data", "stringData", "parameters", "volumeAttributes", "options"],
]);

/** The API versions of the built-in kinds. A CustomResourceDefinition contains arbitrary values. */
const BUILT_IN = /^(?!apiextensions\.)(?:[a-z]+\/|[a-z.]+\.k8s\.io\/)?v\w+$/;

type Tree = Record<string, unknown>;

function isCollection(value: unknown): value is Tree {
  return typeof value === "object" && value !== null;
}

/**
 * Restores the strings in `object`, which was read as YAML 1.1.
 *
 * @param strings The same object, read as YAML 1.2.
 */
export function restoreStrings(object: unknown, strings: unknown): void {
  if (!isCollection(object) || !isCollection(strings)) return;
  if (typeof object.apiVersion === "string" && BUILT_IN.test(object.apiVersion)) {
    restore(object, strings, "");
  } else restore(object.metadata, strings.metadata, "metadata");
}

function restore(object: unknown, strings: unknown, parent: string): void {
  if (!isCollection(object) || !isCollection(strings)) return;
  for (const [key, value] of Object.entries(object)) {
    if (typeof value !== "boolean") restore(value, strings[key], key);
    else if (STRING_FIELDS.has(key) || STRING_FIELDS.has(parent)) object[key] = strings[key];
  }
}
