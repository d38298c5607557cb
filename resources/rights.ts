// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * How a type says who reads and writes it. Its `access` says what can be done with it at all.
 *
 * @module
 */

import type { ResourceType } from "../cosi/resource.ts";
import type { Role } from "./auth/roles.ts";

/** Who reads and writes a type. */
export interface Rights {
  readonly read: Role;
  /** Also for removals. */
  readonly write: Role;
  /** Lets a role on one cluster count for the resources of that cluster. */
  readonly cluster?: {
    /** What names it: the ID, the label, the machine or the set of the ID, or the item of a wait. */
    readonly by: "id" | "label" | "machine" | "set" | "item";
    readonly may: "read" | "write";
  };
  /** Lets an infrastructure provider at its own resources; roles do not count for providers. */
  readonly provider?: {
    readonly by: "id" | "label" | "all";
    /** To hold is to read, and to put finalizers. */
    readonly may: "read" | "hold" | "write";
  };
  /** Not served on a port that other hosts reach and that does not ask who calls. */
  readonly notForStrangers?: true;
  /** The ID is itself the secret, and stays out of the audit log. */
  readonly hasSecretId?: true;
}

/** What every account needs to talk to the server at all. */
export const FOR_EVERYBODY: Rights = {
  read: "None",
  write: "Admin",
  provider: { by: "all", may: "read" },
};

/** Of the whole server, and no secret. */
export const OF_SERVER: Rights = { read: "Reader", write: "Operator" };

/** What lets machines join. */
export const FOR_OPERATORS: Rights = { read: "Operator", write: "Operator" };

/** Join tokens, and what names one. */
export const OF_JOIN_TOKENS: Rights = { ...FOR_OPERATORS, notForStrangers: true };

/** Credentials of other systems. */
export const FOR_ADMINS: Rights = { read: "Admin", write: "Admin" };

/** Accounts, their keys and their rights. */
export const OF_ACCOUNTS: Rights = { ...FOR_ADMINS, notForStrangers: true };

/** The ID is the name of a cluster. */
export const OF_CLUSTER: Rights = { ...OF_SERVER, cluster: { by: "id", may: "write" } };

/** A label names the cluster. */
export const IN_CLUSTER: Rights = { ...OF_SERVER, cluster: { by: "label", may: "write" } };

/** The ID names a machine set. */
export const OF_SET: Rights = { ...OF_SERVER, cluster: { by: "set", may: "read" } };

/** Patches and what is made of them: people put passwords there. */
export const SECRET_IN_CLUSTER: Rights = { ...IN_CLUSTER, read: "Operator" };

/** The ID names a machine. Its cluster only reads: what is written would go along to the next one. */
export const OF_MACHINE: Rights = { ...OF_SERVER, cluster: { by: "machine", may: "read" } };

/** Of the exchange with providers. */
export function ofProvider(
  by: NonNullable<Rights["provider"]>["by"],
  may: NonNullable<Rights["provider"]>["may"],
  others: Rights = OF_SERVER,
): Rights {
  return { ...others, provider: { by, may } };
}

/** The rights of a type; one that says nothing is for Admins. */
export function rightsOf(type: ResourceType): Rights {
  return type.rights as Rights | undefined ?? OF_ACCOUNTS;
}
