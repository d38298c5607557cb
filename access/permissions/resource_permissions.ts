// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authorizes reads and writes of resources, using the permissions that each resource type declares.
 *
 * With the required role on the whole server, the type alone decides. Otherwise the caller is
 * limited to a scope (`Share`): the resources of its clusters or, for a provider, its own
 * resources.
 *
 * @module
 */

import { CodedError } from "../../lib/base/errors.ts";
import type { AccessTarget, AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import { type Kind, type Metadata, refOf, type ResourceType } from "../../lib/cosi/resource.ts";
import { notFound, versionConflict } from "../../lib/cosi/state/rules.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { localPartOf } from "../../resources/auth/names.ts";
import { higherRole, satisfies } from "../../resources/auth/roles.ts";
import { TokenExchangeRule } from "../../resources/auth/token_exchange_rule.ts";
import { PROVIDER_NAMESPACE_PREFIX } from "../../resources/namespaces.ts";
import {
  FOR_ADMINS,
  OF_SERVER,
  permissionsOf,
  type TypePermissions,
} from "../../resources/permissions.ts";
import { refuseBearer } from "./bearer_limits.ts";
import { clusterOf, clusterScope } from "./cluster_scope.ts";
import type { Principal } from "./principal.ts";
import { providerScope } from "./provider_scope.ts";
import type { Scope } from "./scope.ts";

/** An operation to authorize. */
export interface ResourceRequest {
  readonly verb: AccessVerb;
  readonly target: AccessTarget;
  readonly draft?: ResourceDraft | undefined;
}

/** Newer clients ask for types that this server does not know, and expect an empty result. */
const UNDECLARED: TypePermissions = {
  ...OF_SERVER,
  cluster: { by: "label", may: "read" },
  provider: { by: "label", may: "read" },
};

/** Whether a verb is read-only. */
export function isRead(verb: AccessVerb): verb is "get" | "list" | "watch" {
  return verb === "get" || verb === "list" || verb === "watch";
}

/** Authorizes operations on the types of a catalogue. */
export class ResourceAuthorizer {
  readonly #types: ReadonlyMap<string, ResourceType>;

  constructor(types: readonly ResourceType[]) {
    this.#types = new Map(types.map((type) => [type.type, type]));
  }

  /** The roles that may read and write a kind. */
  of({ namespace, type }: Kind): TypePermissions {
    const declared = this.#types.get(type);
    if (declared === undefined) {
      // Providers keep credentials of their machines in their namespaces.
      return namespace.startsWith(PROVIDER_NAMESPACE_PREFIX) ? FOR_ADMINS : UNDECLARED;
    }
    const rights = permissionsOf(declared);
    if (namespace === declared.namespace) return rights;
    return { read: higherRole(rights.read, "Reader"), write: rights.write };
  }

  /** The cluster that a resource belongs to. */
  clusterOf(state: StateView, metadata: Metadata): string | undefined {
    return clusterOf(state, this.#types, this.of(metadata), metadata);
  }

  /**
   * A principal's scope within a kind; `undefined` for all resources. Throws when the scope is
   * empty.
   */
  scopeOf(
    state: StateView,
    principal: Principal,
    { verb, target }: ResourceRequest,
  ): Scope | undefined {
    const rights = this.of(target);
    const asked = { rights, isWrite: !isRead(verb), action: `${verb} ${target.type}` };
    if (principal.kind === "provider") {
      const provider = localPartOf(principal.identity);
      const isAtHome = target.namespace === PROVIDER_NAMESPACE_PREFIX + provider;
      if (isAtHome && !this.#types.has(target.type)) return undefined;
      return providerScope(state, provider, asked);
    }
    if (satisfies(principal.role, asked.isWrite ? rights.write : rights.read)) return undefined;
    return clusterScope(state, principal, asked, (metadata) => this.clusterOf(state, metadata));
  }

  /** Throws unless the request is allowed. Lists and watches must also be filtered by the scope. */
  check(state: StateView, principal: Principal, request: ResourceRequest): void {
    const share = this.scopeOf(state, principal, request);
    const { verb, target, draft } = request;
    if (target.type === TokenExchangeRule.type && (verb === "create" || verb === "update")) {
      refuseBearer(principal, `${verb} ${target.type}`);
    }
    if (share === undefined || verb === "list" || target.id === undefined) return;
    const ref = refOf(target, target.id);
    const stored = state.peek(ref);
    const isOwn = share.mayName(ref.id) &&
      [stored, draft].every((each) => each === undefined || share.has(each.metadata));
    if (!isOwn) throw share.refusal(ref.id);
    if (verb === "watch") return;
    // Checked here, because the state would compare with uncommitted writes, which may be outside
    // the scope.
    if (verb !== "create") {
      if (stored === undefined) throw notFound(ref);
      const { version } = stored.metadata;
      if (draft && draft.metadata.version !== version) {
        throw versionConflict(draft.metadata, version);
      }
    }
    const objection = verb === "get"
      ? undefined
      : share.whyForbidden(verb === "create" ? undefined : stored, draft);
    if (objection === undefined) return;
    throw new CodedError("permissionDenied", `Cannot ${verb} ${target.type}: ${objection}`);
  }
}
