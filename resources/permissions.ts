// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Declares which roles may read and write a resource type. The type's separate `access` setting
 * decides whether the API allows reads or writes at all.
 *
 * @module
 */

import type { ResourceType } from "../lib/cosi/resource.ts";
import type { Role } from "./auth/roles.ts";

/** The roles that are required to read and write a type. */
export interface TypePermissions {
  readonly read: Role;
  /** Also required for deletion. */
  readonly write: Role;
  /** Also accepts a role that the caller has only on the resource's cluster. */
  readonly cluster?: {
    /**
     * How to find the resource's cluster: from its ID, from its cluster label, from the machine or
     * machine set with the same ID, or from the resource that a ControllerWait refers to.
     */
    readonly by: "id" | "label" | "machine" | "set" | "item";
    readonly may: "read" | "write";
  };
  /**
   * Gives an infrastructure provider access to its own resources. Roles do not apply to providers.
   */
  readonly provider?: {
    readonly by: "id" | "label" | "all";
    /** `hold` allows reading and setting finalizers. */
    readonly may: "read" | "hold" | "write";
  };
  /** Not served on a port that is reachable from other hosts and has no authentication. */
  readonly requiresAuthIfPublic?: true;
  /** The ID is itself the secret, and stays out of the audit log. */
  readonly hasSecretId?: true;
}

/** For types that every account needs in order to use the API. */
export const FOR_EVERYBODY: TypePermissions = {
  read: "None",
  write: "Admin",
  provider: { by: "all", may: "read" },
};

/** For server-wide types without secrets. */
export const OF_SERVER: TypePermissions = { read: "Reader", write: "Operator" };

/** For types that contain the credentials with which machines join. */
export const FOR_OPERATORS: TypePermissions = { read: "Operator", write: "Operator" };

/** For join tokens and the types that refer to them. */
export const OF_JOIN_TOKENS: TypePermissions = { ...FOR_OPERATORS, requiresAuthIfPublic: true };

/** For credentials of other systems. */
export const FOR_ADMINS: TypePermissions = { read: "Admin", write: "Admin" };

/** For accounts, their keys and their permissions. */
export const OF_ACCOUNTS: TypePermissions = { ...FOR_ADMINS, requiresAuthIfPublic: true };

/** For types whose ID is a cluster's name. */
export const OF_CLUSTER: TypePermissions = { ...OF_SERVER, cluster: { by: "id", may: "write" } };

/** For types that have a cluster label. */
export const IN_CLUSTER: TypePermissions = { ...OF_SERVER, cluster: { by: "label", may: "write" } };

/** For types whose ID is a machine set's ID. */
export const OF_SET: TypePermissions = { ...OF_SERVER, cluster: { by: "set", may: "read" } };

/** For config patches and their derived resources, which can contain passwords. */
export const SECRET_IN_CLUSTER: TypePermissions = { ...IN_CLUSTER, read: "Operator" };

/**
 * For types whose ID is a machine's UUID. A role on one cluster can only read them, because its
 * writes would still apply after the machine moves to another cluster.
 */
export const OF_MACHINE: TypePermissions = {
  ...OF_SERVER,
  cluster: { by: "machine", may: "read" },
};

/** For types that are shared with infrastructure providers. */
export function ofProvider(
  by: NonNullable<TypePermissions["provider"]>["by"],
  may: NonNullable<TypePermissions["provider"]>["may"],
  others: TypePermissions = OF_SERVER,
): TypePermissions {
  return { ...others, provider: { by, may } };
}

/** The permissions of a type. A type that declares none is restricted to Admins. */
export function permissionsOf(type: ResourceType): TypePermissions {
  return type.permissions as TypePermissions | undefined ?? OF_ACCOUNTS;
}
