// SPDX-License-Identifier: AGPL-3.0-or-later

/** Builds the audit events of requests through the Kubernetes proxy. @module */

import type { AuditAction } from "../../../access/audit/event.ts";
import { formatError } from "../../../base/errors.ts";
import type { Caller } from "../../../rpc/grpc/caller.ts";
import { Metadata } from "../../../rpc/grpc/metadata.ts";
import { findField, type RequestHead } from "../../../rpc/http1/head.ts";
import type { Admission } from "./admission.ts";

type Request = Pick<RequestHead, "method" | "target" | "fields">;

function shortField({ fields }: Request, name: string): string | undefined {
  return findField(fields, name)?.slice(0, 256);
}

/** The method and path. The query is omitted, because it contains command arguments. */
function lineOf({ method, target }: Request): string {
  return `${method} ${target.slice(0, 1024).split("?", 1)[0]}`;
}

/** The source address and user agent of a request. */
export function callerOf(
  head: Request,
  remoteAddress: string,
): Pick<Caller, "metadata" | "remoteAddress"> {
  return {
    remoteAddress,
    metadata: new Metadata(["user-agent", shortField(head, "user-agent") ?? ""]),
  };
}

/** The audit event of an authorized request. One that an API method makes has no token. */
export function accessOf(
  head: Request,
  tokenId: string | undefined,
  { cluster, clusterUuid, user }: Admission,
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
