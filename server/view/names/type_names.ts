// SPDX-License-Identifier: AGPL-3.0-or-later

/** Resolves a name, alias or prefix to one of the server's resource types. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { StateReader } from "../../../lib/cosi/remote/allowed_reads.ts";
import { findResources } from "../../../lib/cosi/typed.ts";
import { ResourceDefinition } from "../../../resources/system/meta.ts";
import { shortNameOf } from "../../../resources/text/type_names.ts";
import { ambiguous } from "./limits.ts";

/** A type as a client shows it. */
export interface TypeDefinition {
  readonly type: string;
  readonly displayType: string;
  readonly namespace: string;
  readonly printColumns: { readonly name: string; readonly jsonPath: string }[];
}

const MAX_SUGGESTIONS = 3;

/** The types that an unknown word may mean: those that end with it, or else the nearest. */
export function suggestTypes(
  word: string,
  definitions: readonly Pick<TypeDefinition, "type" | "displayType">[],
): string[] {
  const wanted = shortNameOf({ type: word }).replace(/[-_ ]/g, "");
  const byName = new Map(
    definitions.flatMap((each) =>
      [shortNameOf(each), each.displayType.toLowerCase()].map((name) => [name, shortNameOf(each)])
    ),
  );
  const names = [...byName.keys()].sort((a, b) => a.length - b.length);
  const ending = wanted.length < 3 ? [] : names.filter((name) => name.endsWith(wanted));
  const found = byName.has(wanted)
    ? [wanted]
    : ending.length > 0
    ? ending
    : [findNearest(wanted, names) ?? ""];
  return [...new Set(found.flatMap((name) => byName.get(name) ?? []))].slice(0, MAX_SUGGESTIONS);
}

/**
 * Looks up a type, ignoring case. An exact name or alias wins over a prefix.
 *
 * @param namespace Where to look for resources of a full type name that the server does not describe.
 * @throws CodedError `invalidArgument` with the candidates, unless exactly one type matches.
 */
export async function getType(
  reader: StateReader,
  word: string,
  namespace = "default",
): Promise<TypeDefinition> {
  const definitions = (await findResources(reader, ResourceDefinition)).map(({ spec }) => ({
    type: spec.resourceType,
    displayType: spec.displayType,
    namespace: spec.defaultNamespace,
    printColumns: spec.printColumns.map(({ name, jsonPath }) => ({ name, jsonPath })),
    names: [spec.resourceType.toLowerCase(), ...spec.allAliases],
  })).sort((left, right) => left.type < right.type ? -1 : 1);
  const wanted = word.toLowerCase();
  const tests = [(name: string) => name === wanted, (name: string) => name.startsWith(wanted)];
  for (const test of tests) {
    const found = definitions.filter(({ names }) => names.some(test));
    if (found.length > 1) {
      throw ambiguous(`type "${word}" is ambiguous; it matches`, found.map(({ type }) => type));
    }
    if (found[0] !== undefined) return found[0];
  }
  const isFullName = /^\w+(?:\.[\w-]+){2,}$/.test(word);
  if (isFullName && (await reader.list({ namespace, type: word })).length > 0) {
    return { type: word, displayType: word, namespace, printColumns: [] };
  }
  const meant = suggestTypes(word, definitions).map((name) => `"${name}"`).join(" or ");
  const advice = meant ? `did you mean ${meant}?` : '"batuta ctl api-resources" lists all types';
  throw new CodedError("invalidArgument", `unknown type "${word}"; ${advice}`);
}
