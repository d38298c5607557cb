// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the audit events of requests through the Kubernetes proxy. @module */

import type { AuditAction } from "../../../access/audit/event.ts";
import type { Principal } from "../../../access/permissions/principal.ts";
import { formatError } from "../../../lib/base/errors.ts";
import { findField, type RequestHead } from "../../../lib/rpc/http1/head.ts";
import type { Admission } from "./admission.ts";

type Request = Pick<RequestHead, "method" | "target" | "fields">;

function shortField({ fields }: Request, name: string): string | undefined {
  return findField(fields, name)?.slice(0, 256);
}

/** The method and path. The query is omitted, because it contains command arguments. */
function lineOf({ method, target }: Request): string {
  return `${method} ${target.slice(0, 1024).split("?", 1)[0]}`;
}

/** A request, as the data path reports it to the main thread. */
export interface RequestEvent {
  readonly timeMs: number;
  readonly remoteAddress: string;
  readonly userAgent: string;
  readonly host: string | undefined;
  /** Absent if the request was refused. */
  readonly principal: Principal | undefined;
  readonly action: AuditAction;
}

/** Adds the caller and the time to the action of a request. */
export function eventOf(
  head: Request,
  remoteAddress: string,
  principal: Principal | undefined,
  action: AuditAction,
): RequestEvent {
  const [userAgent = "", host] = [shortField(head, "user-agent"), shortField(head, "host")];
  return { timeMs: Date.now(), remoteAddress, userAgent, host, principal, action };
}

/** The audit event of an authorized request. One that an API method makes has no token. */
export function accessOf(
  head: Request,
  tokenId: string | undefined,
  { cluster, clusterUuid, user }: Pick<Admission, "cluster" | "clusterUuid" | "user">,
): AuditAction {
  const access = {
    full_method_name: lineOf(head),
    command: shortField(head, "kubectl-command"),
    kube_session: shortField(head, "kubectl-session"),
    cluster_name: cluster,
    cluster_uuid: clusterUuid,
    // Not named `token_id`, which the log redacts because the ID of a join token is its secret.
    token_hash: tokenId,
    kube_user: shortField(head, "impersonate-user") ?? user,
  };
  return { type: "k8s_access", cluster, details: { k8s_access: access } };
}

/** A request whose token has expired, was revoked or has lost its permissions. */
export function refusalOf(head: Request, tokenId: string, error: unknown): AuditAction {
  const refusal = {
    full_method_name: lineOf(head).slice(0, 256),
    token_hash: tokenId,
    reason: formatError(error),
  };
  return { type: "refusal", details: { refusal } };
}
