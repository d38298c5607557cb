// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Publishes the Namespace and ResourceDefinition resources that clients use to discover types and
 * their aliases.
 *
 * @module
 */

import type { ResourceType } from "../../lib/cosi/resource.ts";
import type { State } from "../../lib/cosi/state/state.ts";
import { putResource } from "../../lib/cosi/typed.ts";
import { ResourceDefinitionSpec_Sensitivity as Sensitivity } from "../../proto/gen/cosi/meta_pb.ts";
import { type NamespaceDeclaration, TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";
import { Namespace, ResourceDefinition } from "../../resources/system/meta.ts";

/** The owner of all definitions. Clients recognize definitions by this value. */
const OWNER = "meta";

/** The names of a type that clients may use instead of its full one. */
export interface TypeNames {
  /** Short names made from the singular name, after those that the type declares. */
  readonly aliases: readonly string[];
  /** The prefixes of the full type name, followed by `aliases`. */
  readonly allAliases: readonly string[];
}

/** Derives the aliases of a type by the rule that clients expect. */
export function namesOf({ type, display }: ResourceType): TypeNames {
  const parts = type.toLowerCase().split(".");
  const leading = parts.slice(1).map((_, index) => parts.slice(0, index + 1).join("."));
  const initials = display.displayType.replace(/[^A-Z]/g, "").toLowerCase();
  const aliases = [...display.aliases];
  aliases.push(display.displayType.toLowerCase());
  if (initials.length > 1) aliases.push(initials);
  if (initials.length > 1 && !initials.endsWith("s")) aliases.push(`${initials}s`);
  return { aliases, allAliases: [...leading, ...aliases] };
}

/**
 * Returns the aliases of a cached Talos type, without those of the server's own types, so that an
 * existing alias does not become ambiguous.
 */
function cachedNames(type: ResourceType, taken: ReadonlySet<string>): TypeNames {
  const { aliases, allAliases } = namesOf(type);
  const free = (alias: string): boolean => !taken.has(alias);
  return { aliases: aliases.filter(free), allAliases: allAliases.filter(free) };
}

/** Writes the definitions of all namespaces and types; called at each start. */
export async function publishDefinitions(
  state: State,
  types: readonly ResourceType[],
  namespaces: readonly NamespaceDeclaration[],
): Promise<void> {
  for (const { name, description } of namespaces) {
    await putResource(state, Namespace, { id: name, spec: { description } }, OWNER);
  }
  const taken = new Set(
    types.filter(({ namespace }) => namespace !== TALOS_CACHE_NAMESPACE)
      .flatMap((type) => namesOf(type).allAliases),
  );
  for (const type of types) {
    const cached = type.namespace === TALOS_CACHE_NAMESPACE;
    const { aliases, allAliases } = cached ? cachedNames(type, taken) : namesOf(type);
    await putResource(state, ResourceDefinition, {
      id: type.type.toLowerCase(),
      spec: {
        resourceType: type.type,
        displayType: type.display.displayType,
        defaultNamespace: type.namespace,
        aliases: [...aliases],
        allAliases: [...allAliases],
        printColumns: type.display.printColumns.map((column) => ({ ...column })),
        sensitivity: type.display.sensitive ? Sensitivity.SENSITIVE : Sensitivity.NON_SENSITIVE,
      },
    }, OWNER);
  }
}
