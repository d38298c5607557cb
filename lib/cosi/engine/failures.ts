// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Classifies the error of a failed reconcile: when to retry, and which reason code to report.
 *
 * @module
 */

import { AssertionError } from "node:assert";
import { codeOf, type ErrorCode, formatError } from "../../base/errors.ts";
import type { Reason } from "../../base/reason.ts";
import { BlockedError, StaleRead, TerminalError, TransientError } from "../plan.ts";
import { EngineReason } from "../reasons.ts";

/** A controller violated the engine's contract. */
export class BrokenInvariant extends Error {
  override readonly name = "BrokenInvariant";
}

/**
 * The class of a failure: `stale` is retried at once, `operating` after a backoff, and `terminal`
 * and `broken` only after an input has changed.
 */
export type FailureClass = "stale" | "operating" | "terminal" | "broken";

/** Classifies the error of a reconcile. */
export function classifyFailure(error: unknown): FailureClass {
  if (error instanceof StaleRead) return "stale";
  if (error instanceof TerminalError) return "terminal";
  if (error instanceof BrokenInvariant || error instanceof AssertionError) return "broken";
  return "operating";
}

/** Failures need action only from this attempt on, because a few fail during every reboot. */
const TOLERATED_ATTEMPTS = 8;
const UNREACHABLE: readonly ErrorCode[] = ["unavailable", "deadlineExceeded"];
const REJECTED: readonly ErrorCode[] = ["invalidArgument", "unimplemented", "unsupported"];

/** The reason of a failed attempt. The code of the error decides the severity, never its text. */
export function failureReason(error: unknown, attempt: number): Reason {
  const text = formatError(error);
  if (error instanceof BlockedError) return { ...error.reason, message: text };
  const failureClass = classifyFailure(error);
  if (failureClass === "terminal" || failureClass === "broken") {
    return EngineReason.ReconcileStopped(text);
  }
  const code = firstCodeOf(error);
  const advised = error instanceof TransientError ? `${text}; ${error.advice}` : text;
  if (REJECTED.includes(code)) return EngineReason.RequestRejected(advised);
  const isRepeated = attempt >= TOLERATED_ATTEMPTS;
  if (UNREACHABLE.includes(code)) {
    return isRepeated
      ? EngineReason.TargetStillUnreachable(advised)
      : EngineReason.TargetUnreachable(text);
  }
  return isRepeated ? EngineReason.RepeatedFailure(advised) : EngineReason.RetryingAfterError(text);
}

function firstCodeOf(error: unknown): ErrorCode {
  return codeOf(error) ?? codeOf(error instanceof Error ? error.cause : undefined) ?? "unknown";
}

/** Converts a write conflict into a {@linkcode StaleRead}. */
export function staleIfConflict(error: unknown): unknown {
  switch (codeOf(error)) {
    case "conflict":
    case "phaseConflict":
    case "alreadyExists":
    case "notFound":
      return new StaleRead("Cannot write: the resource changed since it was read", {
        cause: error,
      });
    default:
      return error;
  }
}
