// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Looks up resource types and their write permissions. The list is compiled in, and matches the
 * server that serves this page.
 *
 * @module
 */

import type { Metadata, ResourceType } from "../../../lib/cosi/resource.ts";
import { writableAccess } from "../../../resources/access.ts";
import { CATALOGUE } from "../../../resources/catalogue.ts";
import { TALOS_CACHE_NAMESPACE } from "../../../resources/namespaces.ts";
import { permissionsOf } from "../../../resources/permissions.ts";
import type { RequiredRole } from "../../core/hooks/permissions.ts";
import { shortType } from "../../core/text/type_name.ts";
import { satisfies } from "../../../resources/auth/roles.ts";
import type { Column } from "../../../resources/text/print.ts";

/** The types that the API serves to clients. */
export const SERVED_TYPES: readonly ResourceType[] = CATALOGUE.filter(({ access }) =>
  access !== "hidden"
)
  .sort((a, b) => a.type.localeCompare(b.type));

/** Finds a type by its full name, or by a short name that `ctl get` accepts. */
export function findType(name: string): ResourceType | undefined {
  return SERVED_TYPES.find(({ type }) => type === name) ??
    SERVED_TYPES.find(({ type, namespace, display }) =>
      namespace !== TALOS_CACHE_NAMESPACE &&
      [type, shortType(type), display.displayType, ...display.aliases].some((each) =>
        each.toLowerCase() === name.toLowerCase()
      )
    );
}

/** Whether clients can write the type and the write has an effect. */
export function isWritable({ access }: ResourceType): boolean {
  return writableAccess(access) !== undefined;
}

/** Returns the permission that is required to write the type. */
export function needToWrite(type: ResourceType, cluster: string | undefined): RequiredRole {
  const { write: role, cluster: share } = permissionsOf(type);
  return cluster && share?.may === "write" ? { role, cluster } : role;
}

/** What the page shows in place of a secret. */
export const MASK = "******";

/** Whether a type's spec can hold credentials, which is why a Reader may not read it. */
export function holdsSecrets(type: ResourceType): boolean {
  return type.display.sensitive || !satisfies("Reader", permissionsOf(type).read);
}

/** The text of a cell while the spec is hidden. No column declares whether it has a secret. */
export function maskedText({ text }: Column, spec: unknown, metadata: Metadata): string {
  return text({}, metadata) || text(spec, metadata) && MASK;
}
