// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Converts errors into API error responses. The details of internal errors go only to the log.
 *
 * @module
 */

import { CodedError, codeOf } from "../../../lib/base/errors.ts";
import { newUlid } from "../../../lib/base/ulid.ts";
import { SourceError } from "../../destiny/finding.ts";
import { type Backends, listUnreachable } from "../backends.ts";
import { type Fault, PROBLEMS, type ProblemType } from "../problem.ts";
import { isConnectionFailure } from "../store/database.ts";

export interface ApiError {
  readonly code: ProblemType;
  readonly message: string;
  readonly errors?: readonly Fault[] | undefined;
}

const MAX_FAULTS = 100;

/** A violation's message is the path of the value, followed by the rule. */
function describeViolation(inputPath: string | undefined, message: string): Fault["input"] {
  if (inputPath === undefined) return undefined;
  return { path: inputPath, rule: message.slice(inputPath.length + 1).trim() };
}

/** Logs an internal error under an ID, and returns only that ID to the operator. */
export async function toApiError(error: unknown, backends: Backends): Promise<ApiError> {
  if (error instanceof SourceError) {
    const errors = error.findings.slice(0, MAX_FAULTS).map((
      { file, line, column, code, message, inputPath },
    ) => ({
      path: `${file}:${line}:${column}`,
      message: `${code}: ${message}`,
      input: describeViolation(inputPath, message),
    }));
    const isOfInput = error.findings.every(({ code, message, inputPath }) =>
      inputPath !== undefined || code === "validate_failed" || message.startsWith("$.")
    );
    const codes = [...new Set(error.findings.map(({ code }) => code))].slice(0, 5).join(", ");
    return {
      code: "validation-failed",
      message: isOfInput
        ? "The input is not valid"
        : codes === "no_hosts"
        ? "No host is selected: check the covens or the names of the hosts"
        : `The service or destiny (task list) cannot be run: ${codes}`,
      errors,
    };
  }
  if (error instanceof CodedError && error.details.problem !== undefined) {
    return {
      code: error.details.problem as ProblemType,
      message: error.message,
      errors: (error.details.errors as Fault[] | undefined)?.slice(0, MAX_FAULTS),
    };
  }
  const id = newUlid();
  backends.log.error("request failed", { id, error });
  const hint = `the log of Keeper "${backends.config.kid}" has the cause under the ID ${id}`;
  const unreachable = await listUnreachable(backends);
  // After a restart or a failover, the backend answers the probe although the request has failed.
  const isTransient = codeOf(error) === "unavailable" || isConnectionFailure(error);
  if (unreachable.length === 0 && !isTransient) {
    return { code: "internal-error", message: `The request failed: ${hint}` };
  }
  return {
    code: "unavailable",
    message: `Cannot reach ${unreachable.join(" and ") || "a service"}: ${hint}`,
  };
}

/** Builds an RFC 9457 problem response. */
export function problemResponse({ code, message, errors }: ApiError, instance: string): Response {
  const status = PROBLEMS[code];
  return Response.json({
    type: `/problems/${code}`,
    title: code.replaceAll("-", " "),
    status,
    detail: message,
    instance,
    errors,
  }, {
    status,
    headers: {
      "content-type": "application/problem+json",
      ...(status === 401 ? { "www-authenticate": "Bearer" } : {}),
      ...(status === 429 || status === 503 ? { "retry-after": "1" } : {}),
    },
  });
}
