// SPDX-License-Identifier: AGPL-3.0-or-later

/** What the audit log is told. @module */

import type { Principal } from "../rights/principal.ts";

/** What somebody did. */
export interface Deed {
  /** The contract's `event_type`; the last three are our own. */
  readonly type:
    | "create"
    | "update"
    | "teardown"
    | "destroy"
    | "talos_access"
    | "k8s_access"
    | "audit_log_access"
    | "management_access"
    | "sign_in"
    | "refusal";
  readonly resourceType?: string | undefined;
  readonly resourceId?: string | undefined;
  readonly cluster?: string | undefined;
  /** What stands beside `session` in `event_data`: JSON without secrets. */
  readonly details?: Readonly<Record<string, unknown>> | undefined;
}

/** A deed with who did it, when and from where. */
export interface AuditEvent extends Deed {
  readonly timeMs: number;
  /** Absent for a caller who proved nothing. */
  readonly principal: Principal | undefined;
  readonly address: string;
  readonly userAgent: string;
}

/** Takes events; it neither waits nor throws. */
export type AuditSink = (event: AuditEvent) => void;
