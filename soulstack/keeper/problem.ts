// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Defines the API's error types: stable codes that clients can match on, each with an HTTP status.
 *
 * @module
 */

import { CodedError, type ErrorCode } from "../../lib/base/errors.ts";

/** The HTTP status of each error type. */
export const PROBLEMS = {
  "malformed-request": 400,
  "unauthenticated": 401,
  "forbidden": 403,
  "not-found": 404,
  "method-not-allowed": 405,
  "conflict": 409,
  "edit-conflict": 409,
  "incarnation-locked": 409,
  "migration-failed": 409,
  "check-outdated": 409,
  "rerun-input-unavailable": 409,
  "bootstrap-token-active": 409,
  "would-lock-out-cluster": 409,
  "provider-has-profiles": 409,
  "role-builtin": 409,
  "errand-not-cancellable": 409,
  "cadence-already-exists": 409,
  "incarnation-already-exists": 409,
  "soul-already-exists": 409,
  "operator-already-exists": 409,
  "role-already-exists": 409,
  "service-already-exists": 409,
  "provider-already-exists": 409,
  "profile-already-exists": 409,
  "soulprint-not-received": 410,
  "request-too-large": 413,
  "validation-failed": 422,
  "assert-failed": 422,
  "service-not-registered": 422,
  "tempo-exceeded": 429,
  "internal-error": 500,
  "git-unreachable": 502,
  "unavailable": 503,
} as const;

export type ProblemType = keyof typeof PROBLEMS;

/** One validation error of a request. */
export interface Fault {
  readonly path: string;
  readonly message: string;
  /** The path of the value in a run's input that is refused, and the rule that it violates. */
  readonly input?: { readonly path: string; readonly rule: string } | undefined;
}

const CODES: Readonly<Record<number, ErrorCode>> = {
  401: "unauthenticated",
  403: "permissionDenied",
  404: "notFound",
  409: "conflict",
  502: "unavailable",
  503: "unavailable",
};

/** Creates an error whose message is returned to the API client. */
export function problem(type: ProblemType, detail: string, errors?: readonly Fault[]): CodedError {
  return new CodedError(CODES[PROBLEMS[type]] ?? "invalidArgument", detail, {
    details: { problem: type, errors },
  });
}
