// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * The one error class of the project and its closed list of codes.
 *
 * Code that reacts to an error branches on `code`, never on the class of the error.
 *
 * @module
 */

/**
 * The category of an error, on which callers can branch.
 *
 * The names are gRPC's status codes, plus the more specific errors of the state store: `conflict`
 * (version or finalizers), `ownerConflict`, `phaseConflict` and `unsupported`.
 */
export type ErrorCode =
  | "aborted"
  | "alreadyExists"
  | "cancelled"
  | "conflict"
  | "dataLoss"
  | "deadlineExceeded"
  | "failedPrecondition"
  | "internal"
  | "invalidArgument"
  | "notFound"
  | "outOfRange"
  | "ownerConflict"
  | "permissionDenied"
  | "phaseConflict"
  | "resourceExhausted"
  | "unauthenticated"
  | "unavailable"
  | "unimplemented"
  | "unknown"
  | "unsupported";

export interface CodedErrorOptions {
  /** The error that led to this one; its text is never repeated in the message. */
  readonly cause?: unknown;
  /** Machine-readable details. They must not contain secrets. */
  readonly details?: Readonly<Record<string, unknown>>;
}

/** An expected failure, classified by its {@linkcode ErrorCode}. */
export class CodedError extends Error {
  override readonly name = "CodedError";
  readonly code: ErrorCode;
  readonly details: Readonly<Record<string, unknown>>;

  constructor(code: ErrorCode, message: string, options: CodedErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause });
    this.code = code;
    this.details = options.details ?? {};
  }
}

/** The code of an error, or `undefined` for an error without one. */
export function codeOf(error: unknown): ErrorCode | undefined {
  return error instanceof CodedError ? error.code : undefined;
}

/** Looks up a detail in an error and then along its chain of causes. */
export function detailOf(error: unknown, name: string): unknown {
  let current = error;
  for (let depth = 0; current instanceof Error && depth < 10; depth++) {
    if (current instanceof CodedError && name in current.details) return current.details[name];
    current = current.cause;
  }
  return undefined;
}

/** The text of an error and of all its causes, outermost first, on one line. */
export function formatError(error: unknown): string {
  const parts: string[] = [];
  let current: unknown = error;
  // A cause chain is short; the bound guards against a cycle.
  for (let depth = 0; current !== undefined && current !== null && depth < 10; depth++) {
    parts.push(current instanceof Error ? messageOf(current) : String(current));
    current = current instanceof Error ? current.cause : undefined;
  }
  // Skip repeated messages: a wrapper that only changes the code has the same text as its cause.
  return parts.filter((part, index) => part !== "" && part !== parts[index - 1])
    .reduce((all, part) => all === "" || all.endsWith("\n") ? all + part : `${all}: ${part}`, "");
}

/** The runtime advises flags of its own for a missing permission, which users cannot pass. */
function messageOf({ name, message }: Error): string {
  if (name !== "NotCapable") return message;
  const advice = '"batuta serve --print-permissions" shows the limits of a server, and ' +
    "permissions.allowedHosts lists the hosts that it may connect to";
  // deno-lint-ignore batuta/no-message-matching -- Deno wrote this text.
  return `${message.replace(/, (?:run again|specify the required) .*/, "")}; ${advice}`;
}

/** Resolves to `undefined` if the operation fails because a file does not exist. */
export async function ifExists<T>(operation: Promise<T>): Promise<T | undefined> {
  try {
    return await operation;
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) return undefined;
    throw error;
  }
}
