// SPDX-License-Identifier: AGPL-3.0-or-later

/** Makes a base that Talos cannot load comparable, so that its correction is checked. @module */

import { isDeepStrictEqual } from "node:util";
import { joinDocuments, writeYaml, type YamlValue } from "../../../lib/lang/yaml/write.ts";
import { isRecord, parseDocuments } from "../../../talos/config/documents.ts";
import { listConfigErrors } from "../../../talos/config/validate/validate.ts";
import { whyConfigUnread } from "../node_config.ts";

type Tree = Readonly<Record<string, unknown>>;

/** Each difference costs a validation. */
const MAX_DIFFERENCES = 100;

function treeOf(config: string): Tree {
  return Object.fromEntries(
    parseDocuments(config).map(({ kind, name = "", value }) => [`${kind}/${name}`, value]),
  );
}

function textOf(tree: Tree): string {
  return joinDocuments(Object.values(tree).map((document) => writeYaml(document as YamlValue)));
}

function listDifferences(one: unknown, other: unknown): string[][] {
  if (isDeepStrictEqual(one, other)) return [];
  if (!isRecord(one) || !isRecord(other)) return [[]];
  return Object.keys({ ...one, ...other }).flatMap((key) =>
    listDifferences(one[key], other[key]).map((path) => [key, ...path])
  );
}

function withValueOf(source: Tree, tree: Tree, [key = "", ...rest]: readonly string[]): Tree {
  const [own, given] = [tree[key], source[key]];
  const value = rest.length > 0 && isRecord(own) && isRecord(given)
    ? withValueOf(given, own, rest)
    : given;
  return Object.fromEntries(
    Object.entries({ ...tree, [key]: value }).filter(([, each]) => each !== undefined),
  );
}

/**
 * The base with the new file's values in place of those that cannot be loaded. Its other settings
 * stay. Returns `undefined` if the new file does not correct them all.
 */
export function correctBase(base: string, wanted: string, version: string): string | undefined {
  if (whyConfigUnread({ config: wanted }) !== undefined) return undefined;
  const source = treeOf(wanted);
  let tree = treeOf(base);
  let errors = listConfigErrors(textOf(tree), version).length;
  for (const path of listDifferences(tree, source).slice(0, MAX_DIFFERENCES)) {
    const candidate = withValueOf(source, tree, path);
    const config = textOf(candidate);
    if (whyConfigUnread({ config }) === undefined) return config;
    const remaining = listConfigErrors(config, version).length;
    if (remaining < errors) [tree, errors] = [candidate, remaining];
  }
  return undefined;
}
