// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Resolves a name, alias or prefix to one of the server's resource types.
 *
 * @module
 */

import { fromBinary } from "@bufbuild/protobuf";
import { findNearest } from "../../../lib/base/nearest.ts";
import type { State } from "../../../lib/cosi/state/state.ts";
import { ResourceDefinitionSpecSchema } from "../../../proto/gen/cosi/meta_pb.ts";
import { usageError } from "../../usage.ts";

/** A type as the server describes it. */
export interface TypeDefinition {
  readonly type: string;
  readonly displayType: string;
  readonly namespace: string;
  /** Short names, including those derived from the full name. */
  readonly aliases: readonly string[];
  readonly printColumns: readonly { readonly name: string; readonly jsonPath: string }[];
}

/** Fetches the definitions of all types, by name. */
export async function listDefinitions(state: State): Promise<readonly TypeDefinition[]> {
  const kind = { namespace: "meta", type: "ResourceDefinitions.meta.cosi.dev" };
  const definitions = (await state.list(kind)).map(({ protoSpec }) => {
    const spec = fromBinary(ResourceDefinitionSpecSchema, protoSpec);
    return {
      type: spec.resourceType,
      displayType: spec.displayType,
      namespace: spec.defaultNamespace,
      aliases: spec.allAliases,
      printColumns: spec.printColumns,
    };
  });
  return definitions.toSorted((left, right) => left.type < right.type ? -1 : 1);
}

/** The result of a type lookup. */
export type TypeMatch =
  | { readonly kind: "one"; readonly definition: TypeDefinition }
  | { readonly kind: "several"; readonly types: readonly string[] }
  | { readonly kind: "none" };

/**
 * Looks up a type, ignoring case. An exact name or alias wins over a prefix; the match must
 * be unique.
 */
export function matchType(word: string, definitions: readonly TypeDefinition[]): TypeMatch {
  const wanted = word.toLowerCase();
  const tests = [(name: string) => name === wanted, (name: string) => name.startsWith(wanted)];
  for (const test of tests) {
    const found = definitions.filter(({ type, aliases }) =>
      test(type.toLowerCase()) || aliases.some(test)
    );
    const [first] = found;
    if (first === undefined) continue;
    if (found.length === 1) return { kind: "one", definition: first };
    return { kind: "several", types: found.map(({ type }) => type) };
  }
  return { kind: "none" };
}

/** The name of a type as users type it, such as `configpatches`. */
export function shortNameOf({ type }: Pick<TypeDefinition, "type">): string {
  return type.replace(/\..*/s, "").toLowerCase();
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

function listed(names: readonly string[]): string {
  return names.map((name) => `  ${name}`).join("\n");
}

/**
 * Resolves a type, or fails with a list of candidates.
 *
 * @param namespace Where to look for resources of a full type name that the server does not describe.
 */
export async function resolveType(
  state: State,
  word: string,
  namespace = "default",
): Promise<TypeDefinition> {
  const definitions = await listDefinitions(state);
  const match = matchType(word, definitions);
  switch (match.kind) {
    case "one":
      return match.definition;
    case "several":
      throw usageError(`type "${word}" is ambiguous; it matches:\n${listed(match.types)}`);
    case "none": {
      const isFullName = /^\w+(?:\.[\w-]+){2,}$/.test(word);
      if (isFullName && (await state.list({ namespace, type: word })).length > 0) {
        return { type: word, displayType: word, namespace, aliases: [], printColumns: [] };
      }
      const meant = suggestTypes(word, definitions).map((name) => `"${name}"`).join(" or ");
      const advice = meant
        ? `did you mean ${meant}?`
        : '"batuta ctl api-resources" lists all types';
      throw usageError(`unknown type "${word}"; ${advice}`);
    }
  }
}
