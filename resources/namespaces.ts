// SPDX-License-Identifier: AGPL-3.0-or-later

/** The built-in namespaces of the server's resources. @module */

/** The name and description of a namespace. */
export interface NamespaceDeclaration {
  readonly name: string;
  readonly description: string;
}

/**
 * The namespace for copies of the machines' Talos resources, with IDs `<machine>/<ID on the
 * machine>`.
 */
export const TALOS_CACHE_NAMESPACE = "talos-mirror";
/** The namespace for copies of each machine's resource type definitions. */
export const TALOS_CACHE_TYPES_NAMESPACE = "talos-mirror-types";
/** The prefix of the namespace in which a provider stores its own resources. */
export const PROVIDER_NAMESPACE_PREFIX = "infra-provider:";

/** The published namespaces. Other namespaces are created when a client writes to them. */
export const NAMESPACES: readonly NamespaceDeclaration[] = [
  { name: "meta", description: "Namespaces and resource definitions" },
  { name: "default", description: "Resources that survive a restart" },
  { name: "ephemeral", description: "Resources that are computed again after each start" },
  { name: "metrics", description: "Counters and times of last use" },
  { name: "virtual", description: "Resources that are computed for each request" },
  { name: "external", description: "Resources that are stored in other systems" },
  { name: "infra-provider", description: "Resources shared with infrastructure providers" },
  {
    name: "infra-provider-ephemeral",
    description: "Resources shared with infrastructure providers, not kept across a restart",
  },
  { name: "oidc", description: "Public keys that verify signed tokens" },
  { name: TALOS_CACHE_NAMESPACE, description: "Copies of the Talos resources of machines" },
  {
    name: TALOS_CACHE_TYPES_NAMESPACE,
    description: "Definitions of the Talos resource types of machines",
  },
];
