// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Formats the proxy's own errors as Kubernetes `Status` objects, whose message `kubectl` prints.
 *
 * @module
 */

import { Buffer } from "node:buffer";
import { codeOf, type ErrorCode, formatError } from "../../../lib/base/errors.ts";
import { formatHead } from "../../../lib/rpc/http1/head.ts";

const STATUSES: Partial<Record<ErrorCode, readonly [number, string]>> = {
  invalidArgument: [400, "BadRequest"],
  unauthenticated: [401, "Unauthorized"],
  permissionDenied: [403, "Forbidden"],
  resourceExhausted: [429, "TooManyRequests"],
  unavailable: [503, "ServiceUnavailable"],
};

/** Formats the full HTTP response for an error. The connection is closed after it. */
export function formatRefusal(error: unknown): Uint8Array {
  const [code, reason] = STATUSES[codeOf(error) ?? "internal"] ?? [500, "InternalError"];
  const advice = code === 401 ? '; get a new kubeconfig with "batuta ctl kubeconfig CLUSTER"' : "";
  const message = code === 500 ? "The Kubernetes proxy failed" : formatError(error) + advice;
  const status = { kind: "Status", apiVersion: "v1", metadata: {}, status: "Failure" };
  const body = Buffer.from(JSON.stringify({ ...status, message, reason, code }));
  const fields = {
    "content-type": "application/json",
    "content-length": String(body.length),
    connection: "close",
  };
  return Buffer.concat([
    formatHead(`HTTP/1.1 ${code} ${reason}`, Object.entries(fields).flat()),
    body,
  ]);
}
