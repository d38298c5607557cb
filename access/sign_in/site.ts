// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The dependencies that all sign-in modules share: state, clock, server URL and audit log.
 *
 * @module
 */

import type { Clock } from "../../lib/base/clock.ts";
import type { StateCore } from "../../lib/cosi/state/core.ts";
import type { Caller } from "../../lib/rpc/grpc/caller.ts";
import type { AuditAction } from "../audit/event.ts";
import type { Principal } from "../permissions/principal.ts";

/** The shared dependencies of the sign-in modules. */
export interface SignInContext {
  readonly state: StateCore;
  readonly clock: Clock;
  /** The server's origin. Cookies and passkeys are valid only for this origin. */
  readonly url: string;
  /** The methods of the server's authorizer that sign-in needs. */
  readonly authorizer: {
    principalOf(caller: Caller): Principal;
    audit(caller: Caller, principal: Principal | undefined, action: AuditAction): void;
  };
}

/** Records a sign-in or a change of credentials in the audit log. */
export function auditSignIn(
  { authorizer }: SignInContext,
  caller: Caller,
  principal: Principal,
  facts: { readonly action: string } & Readonly<Record<string, string>>,
): void {
  authorizer.audit(caller, principal, { type: "sign_in", details: { sign_in: facts } });
}
