// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads from a cluster for the caller of an API method, with the impersonation and the audit event
 * that its request would get from the proxy.
 *
 * @module
 */

import { CodedError, type ErrorCode } from "../../../lib/base/errors.ts";
import { peekResource, type StateView } from "../../../lib/cosi/typed.ts";
import { failureOf } from "../../../adapters/kubernetes/api_errors.ts";
import { type KubernetesCaller, SLOW_CALL_MS } from "../../../adapters/kubernetes/caller.ts";
import { parseTree, type Tree } from "../../../adapters/kubernetes/objects.ts";
import { ClusterUUID } from "../../../resources/cluster/cluster_identity.ts";
import type { CallContext } from "../../../lib/rpc/grpc/service.ts";
import { readText } from "../../../lib/rpc/http1/client.ts";
import type { Authorizer } from "../../api/authorizer.ts";
import { requireGroups } from "./admission.ts";
import { accessOf } from "./audit_events.ts";
import { forwardedFields } from "./headers.ts";
import type { ControlPlanes } from "./control.ts";

export interface CallerReadOptions {
  readonly state: StateView;
  readonly authorizer: Authorizer;
  readonly planes: Pick<ControlPlanes, "findTarget"> & Pick<KubernetesCaller, "call" | "stream">;
}

/** A GET request. */
export interface Read {
  readonly cluster: string;
  /** Path and query. */
  readonly target: string;
  readonly accept?: string;
}

/** 401 is missing: it is about the server's certificate, and must not sign the caller out. */
const CODES: Readonly<Record<number, ErrorCode>> = {
  400: "failedPrecondition",
  403: "permissionDenied",
  404: "notFound",
  410: "aborted",
  429: "resourceExhausted",
};

async function admit(
  { state, authorizer, planes }: CallerReadOptions,
  call: CallContext,
  read: Read,
) {
  const { cluster, accept = "application/json, */*" } = read;
  const principal = authorizer.principalOf(call);
  const groups = requireGroups(authorizer, principal, cluster);
  const clusterUuid = peekResource(state, ClusterUUID, cluster)?.spec.uuid;
  if (clusterUuid === undefined) {
    throw new CodedError("notFound", `There is no cluster ${JSON.stringify(cluster.slice(0, 64))}`);
  }
  const admission = { principal, cluster, clusterUuid, user: principal.identity, groups };
  const head = { method: "GET", target: read.target, fields: ["accept", accept] };
  authorizer.audit(call, principal, accessOf(head, undefined, admission));
  const target = await planes.findTarget(cluster);
  if (target === undefined) {
    throw new CodedError("failedPrecondition", `Cluster "${cluster}" has no control plane yet`);
  }
  const fields = forwardedFields(head, admission, call.remoteAddress);
  return { target, request: { ...head, fields } };
}

function errorOf({ cluster }: Read, status: number, text: string): CodedError {
  const cause = status === 410
    ? "the page token has expired; start again from the first page"
    : failureOf({ status, text });
  return new CodedError(CODES[status] ?? "unavailable", `In cluster "${cluster}", ${cause}`);
}

/** Reads a JSON object. */
export async function readAsCaller(
  options: CallerReadOptions,
  call: CallContext,
  read: Read,
): Promise<Tree> {
  const { target, request } = await admit(options, call, read);
  const limits = { signal: call.signal, timeoutMs: SLOW_CALL_MS };
  const { status, text } = await options.planes.call(target, request, limits);
  if (status !== 200) throw errorOf(read, status, text);
  return parseTree(text);
}

/** Opens a stream, which ends when the signal aborts or the caller's permissions change. */
export async function streamAsCaller(
  options: CallerReadOptions,
  call: CallContext,
  read: Read,
  signal: AbortSignal,
): Promise<AsyncIterable<Uint8Array>> {
  options.authorizer.endOnPermissionChange(call);
  const { target, request } = await admit(options, call, read);
  const response = await options.planes.stream(target, request, { signal });
  if (response.status === 200) return response.body;
  throw errorOf(read, response.status, await readText(response, 64 << 10));
}
