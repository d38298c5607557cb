// SPDX-License-Identifier: AGPL-3.0-or-later

/** Converts error responses of the Kubernetes API to coded errors. @module */

import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";
import type { KubernetesReply } from "./caller.ts";
import { asText, parseTree } from "./objects.ts";
import type { KubernetesTarget } from "./target.ts";

/** The maximum length of an API server's error text in a message, in characters. */
export const MAX_REASON = 300;

const CODES: Readonly<Record<number, ErrorCode>> = {
  400: "invalidArgument",
  401: "unauthenticated",
  403: "permissionDenied",
  404: "notFound",
  409: "conflict",
  422: "invalidArgument",
};

/** Throws unless the response has a 2xx status. */
export function assertSuccess(
  action: string,
  { cluster }: KubernetesTarget,
  reply: KubernetesReply,
): void {
  if (reply.status >= 200 && reply.status < 300) return;
  throw new CodedError(
    CODES[reply.status] ?? "unavailable",
    `Cannot ${action} in cluster "${cluster}": ${failureOf(reply)}`,
  );
}

/** Describes an error response. */
export function failureOf({ status, text }: KubernetesReply): string {
  const message = asText(parseTree(text).message).slice(0, MAX_REASON);
  return `the API server answered ${status}${message === "" ? "" : `: ${message}`}`;
}
