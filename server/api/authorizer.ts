// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Authenticates and authorizes the callers of every API and proxy.
 *
 * Every gRPC call and HTTP request is admitted before its handler runs. The handler then authorizes
 * each resource or cluster that it uses, passing the same caller object. The checks of an open
 * stream are repeated periodically, and the first failure ends the stream.
 *
 * The rules are in `access/permissions/`. `content_checks.ts` validates written content afterwards.
 *
 * @module
 */

import { findAccount } from "../../access/accounts/users.ts";
import type { AuditAction, AuditSink } from "../../access/audit/event.ts";
import {
  grantsOf,
  lacksRole,
  permissionsOn,
} from "../../access/permissions/cluster_permissions.ts";
import {
  type AccessRequirement,
  methodRequirement,
  pageRequirement,
} from "../../access/permissions/methods.ts";
import { OpenStreams } from "../../access/permissions/open_streams.ts";
import type { ClusterGrant } from "../../access/policy/policy.ts";
import { ANONYMOUS, type Principal, reloadPrincipal } from "../../access/permissions/principal.ts";
import { ResourceAuthorizer } from "../../access/permissions/resource_permissions.ts";
import type { SessionSite } from "../../access/sign_in/sessions.ts";
import type { Scope } from "../../access/permissions/scope.ts";
import { notAuthenticated } from "../../access/signature/signed_call.ts";
import { type Clock, systemClock } from "../../lib/base/clock.ts";
import { CodedError, codeOf } from "../../lib/base/errors.ts";
import type { AccessTarget, AccessVerb } from "../../lib/cosi/remote/access_policy.ts";
import type { Kind, Metadata, ResourceType } from "../../lib/cosi/resource.ts";
import type { ResourceDraft } from "../../lib/cosi/state/state.ts";
import type { StateView } from "../../lib/cosi/typed.ts";
import { type Role, satisfies } from "../../resources/auth/roles.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import { Metadata as Headers } from "../../lib/rpc/grpc/metadata.ts";
import type { CallContext } from "../../lib/rpc/grpc/service.ts";
import type { HttpRequest } from "../../lib/rpc/http1/routes.ts";
import { classifyHost } from "../../lib/lang/config/address.ts";
import { admitAnonymous, needsAccounts } from "./anonymous.ts";
import { createAvailability } from "./availability.ts";
import { checkOrigin, type Origins, stillSignedIn } from "./browsers.ts";
import { credentialOf } from "./credentials.ts";
import { checkMethod } from "./method_check.ts";

/** Authentication is enabled, or it is disabled on a loopback port or on a public port. */
export type AuthMode = "accounts" | "loopback" | "exposed";

export interface AuthorizerOptions {
  readonly mode?: AuthMode;
  readonly publicMetrics?: boolean;
  readonly origins?: Origins;
  readonly clock?: Clock;
}

/** How often open streams are reauthorized. Keys expire without a watch event, so this polls. */
const REVIEW_MS = 250;

/** Creates the authorizer of a catalogue, by default for anonymous callers on loopback. */
export function createAuthorizer(
  types: readonly ResourceType[],
  options: AuthorizerOptions = {},
): Authorizer {
  return new Authorizer(types, options);
}

/** Authenticates and authorizes callers. Throws `unauthenticated` or `permissionDenied`. */
export class Authorizer {
  readonly mode: AuthMode;
  readonly origins: Origins;
  readonly #publicMetrics: boolean;
  readonly #clock: Clock;
  readonly #checkAvailable: (verb: AccessVerb, target: AccessTarget) => void;
  readonly #principals = new WeakMap<Caller, Principal>();
  readonly #callers = new WeakMap<Principal, Caller>();
  readonly #streams = new OpenStreams();
  readonly #rights: ResourceAuthorizer;
  readonly #seen = new Map<string, Principal>();
  #opened: StateView | undefined;
  #sink: AuditSink | undefined;

  constructor(types: readonly ResourceType[], options: AuthorizerOptions) {
    this.mode = options.mode ?? "loopback";
    this.origins = options.origins ?? { own: "", others: [] };
    this.#publicMetrics = options.publicMetrics ?? false;
    this.#clock = options.clock ?? systemClock;
    this.#checkAvailable = createAvailability(types);
    this.#rights = new ResourceAuthorizer(types);
  }

  /**
   * Starts using this state, and ends streams that lose their permissions until the signal aborts.
   */
  async run(state: StateView, signal: AbortSignal): Promise<void> {
    this.#opened = state;
    while (this.mode === "accounts" && !signal.aborted) {
      this.#streams.review((principal) => this.#current(principal));
      await this.#clock.sleep(REVIEW_MS, signal);
    }
  }

  /**
   * The port opens before the state. Returns `unavailable`, because `unauthenticated` would make a
   * client discard its key.
   */
  get #state(): StateView {
    if (this.#opened !== undefined) return this.#opened;
    throw new CodedError("unavailable", "Cannot serve yet: the server is starting or is a standby");
  }

  get #site(): SessionSite {
    return { state: this.#state, clock: this.#clock, url: this.origins.own };
  }

  #current(principal: Principal): Principal {
    const { userId, session } = principal;
    if (session !== undefined) return stillSignedIn(this.#site, userId, session);
    return reloadPrincipal(this.#state, principal, this.#clock.nowMs());
  }

  /** Authenticates a caller, and authorizes the method or HTTP path. */
  admit(caller: CallContext | HttpRequest, isStream = false): void | Promise<void> {
    if (this.mode !== "accounts") {
      return admitAnonymous(caller, this.mode === "exposed", this.origins);
    }
    const isPage = "method" in caller;
    if (!isPage) checkOrigin(this.origins, caller);
    const need = isPage ? this.#needOfPage(caller) : methodRequirement(caller.path);
    if (need === "nothing") return;
    if (need === undefined) {
      throw new CodedError(
        "permissionDenied",
        "Cannot serve this path: no role is allowed to access it, because no permission rule covers this API path",
      );
    }
    const { claimed, verify } = credentialOf(this.#site, this.origins, caller);
    const enter = (principal: Principal): void => {
      this.#principals.set(caller, principal);
      this.#seen.set(principal.keyId ?? principal.userId, principal);
      this.#callers.set(principal, caller);
      if (!isPage) caller.trustConnection?.();
      if (isStream && !isPage) this.#streams.add(principal, caller);
      this.#demand(principal, (current) => checkMethod(current, caller, need), principal);
    };
    const refuse = (error: unknown): never => {
      // The claim is unverified, so it is not recorded as a principal.
      if (claimed !== undefined) this.#auditRefusal(caller, undefined, error, claimed);
      throw error;
    };
    let proven: Principal | Promise<Principal>;
    try {
      proven = verify();
    } catch (error) {
      return refuse(error);
    }
    return proven instanceof Promise ? proven.then(enter, refuse) : enter(proven);
  }

  #auditRefusal(
    caller: Caller,
    principal: Principal | undefined,
    error: unknown,
    claimed = {},
  ): void {
    const refusal = {
      full_method_name: caller.path.split("?")[0],
      reason: (error as Error).message,
      ...claimed,
    };
    this.audit(caller, principal, { type: "refusal", details: { refusal } });
  }

  /** Prometheus cannot sign its requests. */
  #needOfPage({ path, remoteAddress }: HttpRequest): AccessRequirement | undefined {
    const mayScrape = this.#publicMetrics || classifyHost(remoteAddress) === "loopback";
    return mayScrape && path.split("?")[0] === "/metrics" ? "nothing" : pageRequirement(path);
  }

  /** The principal of an admitted caller. Throws for a method that needs no authentication. */
  principalOf(caller: Caller): Principal {
    // Without accounts, only the server's own callers have a principal.
    const principal = this.#principals.get(caller) ??
      (this.mode === "accounts" ? undefined : ANONYMOUS);
    if (principal === undefined) throw notAuthenticated("the call is not signed");
    return principal;
  }

  /**
   * The principal of an identity from a session or token. The caller must compare `userId` itself.
   */
  findPrincipal(identity: string): Principal | undefined {
    if (this.mode === "accounts") return findAccount(this.#state, identity);
    return this.mode === "loopback" && identity === ANONYMOUS.identity ? ANONYMOUS : undefined;
  }

  /** The current role and Kubernetes groups on a cluster, or server-wide without a cluster. */
  permissionsOn(principal: Principal, cluster?: string): ClusterGrant {
    if (this.mode === "exposed") return { role: "None", groups: [] };
    if (this.mode === "loopback") return { role: "Admin", groups: ["system:masters"] };
    return permissionsOn(this.#state, this.#current(principal), cluster);
  }

  /** Requires a role on a cluster, or on the whole server if no cluster is given. */
  require(principal: Principal, wanted: Role, cluster?: string): void {
    if (this.mode === "exposed") throw needsAccounts();
    if (this.mode === "loopback") return;
    this.#demand(principal, (current) => {
      const { role } = permissionsOn(this.#state, current, cluster);
      if (!satisfies(role, wanted)) {
        throw lacksRole("do this", wanted, { ...current, role, cluster });
      }
    });
  }

  /**
   * Authorizes an operation on resources. Synchronous, because the write follows in the same tick.
   *
   * @param state The state as a dry run has changed it.
   */
  allow(
    caller: Caller,
    verb: AccessVerb,
    target: AccessTarget,
    draft?: ResourceDraft,
    state?: StateView,
  ): void {
    if (this.mode === "accounts") {
      return this.#demand(this.principalOf(caller), (current) => {
        this.#checkAvailable(verb, target);
        this.#rights.check(state ?? this.#state, current, { verb, target, draft });
      });
    }
    this.#checkAvailable(verb, target);
    if (this.mode === "exposed" && this.#rights.of(target).requiresAuthIfPublic) {
      throw needsAccounts();
    }
  }

  /** Filters the resources a caller sees; `undefined` for all. A scope change ends its stream. */
  filterOf(caller: Caller, target: Kind): ((metadata: Metadata) => boolean) | undefined {
    if (this.mode !== "accounts") return undefined;
    const shareOf = (current: Principal) =>
      this.#rights.scopeOf(this.#state, current, { verb: "list", target });
    this.#endOnChange(caller, (current) => shareOf(current)?.basis);
    return shareOf(this.#current(this.principalOf(caller)))?.has;
  }

  /**
   * The resources of a kind that a caller may read now. For code that reads on the caller's behalf:
   * nothing is refused, audited or checked again.
   */
  readableScope(caller: Caller, target: Kind): Pick<Scope, "has" | "mayName"> | "all" | "nothing" {
    try {
      if (this.mode !== "accounts") {
        this.allow(caller, "list", target);
        return "all";
      }
      this.#checkAvailable("list", target);
      const current = this.#current(this.principalOf(caller));
      return this.#rights.scopeOf(this.#state, current, { verb: "list", target }) ?? "all";
    } catch (error) {
      if (codeOf(error) !== "permissionDenied") throw error;
      return "nothing";
    }
  }

  /** Creates a caller for one part of a stream. Its checks affect only that part, while it runs. */
  branch(caller: Caller, part: Pick<CallContext, "ended" | "fail">): Caller {
    const { path, metadata, remoteAddress, remotePort } = caller;
    const branch = { path, metadata, remoteAddress, remotePort };
    if (this.mode !== "accounts") return branch;
    const principal = { ...this.principalOf(caller) };
    this.#principals.set(branch, principal);
    this.#callers.set(principal, branch);
    this.#streams.add(principal, part);
    return branch;
  }

  /**
   * Creates a caller for work that the server does with an account's permissions.
   *
   * @param userAgent Names the work in the audit log.
   */
  callerFor(principal: Principal, userAgent: string): Caller {
    const metadata = new Headers(["user-agent", userAgent]);
    const [caller, own] = [{ path: "", metadata, remoteAddress: "", remotePort: 0 }, {
      ...principal,
    }];
    this.#principals.set(caller, own);
    this.#callers.set(own, caller);
    return caller;
  }

  /** Ends the stream of a caller when any of its roles or Kubernetes groups changes. */
  endOnPermissionChange(caller: Caller): void {
    if (this.mode !== "accounts") return;
    this.#endOnChange(
      caller,
      (current) =>
        current.role +
        grantsOf(this.#state, current).map(({ role, clusters, groups }) =>
          role + clusters + groups
        ),
    );
  }

  /** Ends the stream, because no watch event reports resources that become visible or hidden. */
  #endOnChange(caller: Caller, basisOf: (current: Principal) => string | undefined): void {
    const principal = this.principalOf(caller);
    const before = basisOf(this.#current(principal));
    this.#streams.keep(principal, (current) => {
      if (basisOf(current) === before) return;
      throw new CodedError(
        "aborted",
        `The permissions of "${current.identity}" have changed: repeat the request, which was aborted because of this change`,
      );
    });
  }

  /** The cluster that a resource belongs to. */
  clusterOf(metadata: Metadata): string | undefined {
    return this.#rights.clusterOf(this.#state, metadata);
  }

  /** The principals that have called since the last call of this method. */
  takeSeen(): Principal[] {
    const seen = [...this.#seen.values()];
    this.#seen.clear();
    return seen;
  }

  /** Runs a check now, and repeats it while the principal's call is an open stream. */
  #demand(
    principal: Principal,
    check: (current: Principal) => void,
    current = this.#current(principal),
  ): void {
    try {
      check(current);
    } catch (error) {
      const caller = this.#callers.get(principal);
      if (caller !== undefined && codeOf(error) === "permissionDenied") {
        this.#auditRefusal(caller, current, error);
      }
      throw error;
    }
    this.#streams.keep(principal, check);
  }

  /** Sets the receiver of audit events. */
  recordTo(sink: AuditSink): void {
    this.#sink = sink;
  }

  /** Whether audit events have a receiver. */
  get isAudited(): boolean {
    return this.#sink !== undefined;
  }

  /** Records a caller's action in the audit log. */
  audit(
    caller: Pick<Caller, "metadata" | "remoteAddress">,
    principal: Principal | undefined,
    action: AuditAction,
    timeMs = this.#clock.nowMs(),
  ): void {
    // Sessions and Kubernetes tokens use an account without a signed call.
    if (principal?.userId) this.#seen.set(principal.keyId ?? principal.userId, principal);
    this.#sink?.({
      ...action,
      principal,
      timeMs,
      address: caller.remoteAddress,
      userAgent: caller.metadata.text("user-agent") ?? "",
    });
  }
}
