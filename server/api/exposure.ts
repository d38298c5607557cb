// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds the startup warnings that list what anyone can do when the API is public and
 * authentication is disabled.
 *
 * @module
 */

import type { ResourceType } from "../../lib/cosi/resource.ts";
import { permissionsOf } from "../../resources/permissions.ts";
import type { Config } from "../config/parse_config.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import { REMOVABLE } from "./removals.ts";

function names(types: readonly ResourceType[]): string {
  return types.filter((type) => !permissionsOf(type).requiresAuthIfPublic).map(({ type }) => type)
    .toSorted()
    .join(", ");
}

/**
 * Describes the access that unauthenticated clients have. Empty if authentication is enabled or the
 * port is on loopback.
 */
export function describeExposure(config: Config, types: readonly ResourceType[]): string[] {
  if (config.auth.enabled || classifyHost(config.api.bindAddress.host) === "loopback") return [];
  const readOnly = types.filter(({ access }) => access === "readOnly");
  const writable = types.filter(({ access }) => typeof access === "object");
  return [
    "anyone who can reach the API can read the default join token (ConnectionParams.omni.sidero.dev) and " +
    "the secret of every infrastructure provider (ProviderJoinConfigs.omni.sidero.dev), " +
    "and can use them to join machines",
    `can be read: ${names(readOnly)}`,
    `can be read and written: ${names(writable)}, and all custom resource types`,
    `can be removed: ${names(REMOVABLE.filter(({ access }) => access !== "hidden"))}`,
    `can be called: CreateSchematicFromRaw, which posts to ${config.factoryUrls.base}`,
  ];
}
