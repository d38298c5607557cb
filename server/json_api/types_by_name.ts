// SPDX-License-Identifier: AGPL-3.0-or-later

/** The names of resource types in URLs. @module */

import { CodedError } from "../../lib/base/errors.ts";
import { findNearest } from "../../lib/base/nearest.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { CATALOGUE } from "../../resources/catalogue.ts";
import { TALOS_CACHE_NAMESPACE } from "../../resources/namespaces.ts";

/** The plural in lower case. Cached Talos types keep their group, because some plurals are taken. */
export function pathNameOf({ type, namespace }: ResourceType): string {
  return (namespace === TALOS_CACHE_NAMESPACE ? type : type.replace(/\..*/, "")).toLowerCase();
}

const TYPES: ReadonlyMap<string, ResourceType> = new Map(
  CATALOGUE.flatMap((type) => [[pathNameOf(type), type], [type.type.toLowerCase(), type]] as const),
);

/** Looks a type up by its name in URLs or by its full name, ignoring case. */
export function findType(name: string): ResourceType | undefined {
  return TYPES.get(name.toLowerCase());
}

/** Like {@linkcode findType}, but throws an error with the given code. */
export function getType(name: string, code: "notFound" | "invalidArgument"): ResourceType {
  const type = findType(name);
  if (type !== undefined) return type;
  const nearest = findNearest(name, TYPES.keys());
  const advice = nearest ? `did you mean "${nearest}"?` : "/api/v1/openapi.json lists the types";
  throw new CodedError(code, `There is no resource type "${name.slice(0, 100)}"; ${advice}`);
}
