// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Restrictions that apply to every role: no caller may read hidden types or write resources that
 * the server owns.
 *
 * @module
 */

import { isRead } from "../../access/permissions/resource_permissions.ts";
import { CodedError } from "../../lib/base/errors.ts";
import type { AccessTarget, AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import type { ResourceType } from "../../lib/cosi/resource.ts";
import { TALOS_CACHE_NAMESPACE, TALOS_CACHE_TYPES_NAMESPACE } from "../../resources/namespaces.ts";
import { InfraProvider } from "../../resources/provider/infra_provider.ts";
import { isWrite } from "../../resources/rules.ts";
import { writesImportedSecrets } from "./adoption.ts";
import { isRemovable } from "./removals.ts";

/** Namespaces in which only the server writes, whatever the type. */
const READ_ONLY_NAMESPACES: ReadonlySet<string> = new Set([
  "meta",
  TALOS_CACHE_NAMESPACE,
  TALOS_CACHE_TYPES_NAMESPACE,
]);

/** Advice for types that Omni clients try to write. */
const INSTEAD = new Map<string, string>([
  [
    InfraProvider.type,
    "; infraProviders of the server's configuration names the providers, and " +
    '"batuta ctl provider key" or "omnictl infraprovider renewkey" makes their keys',
  ],
]);

/**
 * Creates the check for the types of a catalogue. Other types pass, and `content_checks.ts` tells a
 * client's own types from those that it expects the server to know.
 */
export function createAvailability(
  types: readonly ResourceType[],
): (verb: AccessVerb, target: AccessTarget) => void {
  const accesses = new Map(types.map(({ type, access }) => [type, access]));
  const isAvailable = (verb: AccessVerb, target: AccessTarget): boolean => {
    const access = accesses.get(target.type);
    if (isRead(verb)) return access !== "hidden";
    if (!isWrite({ verb }) && isRemovable(target)) return true;
    if (writesImportedSecrets(verb, target)) return true;
    if (READ_ONLY_NAMESPACES.has(target.namespace)) return false;
    return access === undefined || typeof access === "object";
  };
  return (verb, target) => {
    if (isAvailable(verb, target)) return;
    const message = `Cannot ${verb} ${target.type}: not available over the API`;
    throw new CodedError("permissionDenied", message + (INSTEAD.get(target.type) ?? ""));
  };
}
