// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Why an operation has not finished, in the form of a Kubernetes condition.
 *
 * Programs decide by `code` and `severity`. The message is for people only: it can contain text from
 * users and machines, and it can be reworded at any time.
 *
 * @module
 */

/**
 * - `progress`: normal operation; Batuta continues automatically.
 * - `blocked`: a pause, a lock, a safety check or an unreachable machine prevents the next step;
 *   Batuta continues when that condition ends.
 * - `actionRequired`: Batuta cannot continue until an operator fixes something.
 */
export type Severity = typeof SEVERITIES[number];

/** From the least to the most urgent. */
export const SEVERITIES = ["progress", "blocked", "actionRequired"] as const;

/** Normal progress has many short waits, so a wait is shown only after it has lasted this long. */
export const SHOW_WAIT_AFTER_MS = 60_000;

/** One occurrence of a declared reason. */
export interface Reason {
  /** Stable and published, in PascalCase: `DrainBlockedByPDB`. */
  readonly code: string;
  readonly severity: Severity;
  /** Starts in lower case and has no full stop, so that it can be part of another message. */
  readonly message: string;
  /** When the condition began, if that is stored. Otherwise a wait counts from its first report. */
  readonly sinceMs?: number;
}

/** The documentation of a code, in full sentences. */
export interface ReasonDefinition {
  readonly code: string;
  readonly severity: Severity;
  /** What the code means. */
  readonly description: string;
  /** What the operator should do, or which event lets Batuta continue. */
  readonly nextStep: string;
  /** A command that helps and destroys nothing; its words in angle brackets, such as `<machine>`, are filled in. */
  readonly command?: string;
  /** The reason is a consequence of other waits, and is shown only when no better cause is known. */
  readonly isSummary?: boolean;
}

interface Declaration extends Omit<ReasonDefinition, "code"> {
  readonly message: string | ((...values: never[]) => string);
}

/** Creates a {@linkcode Reason} from the values of its message; also carries the documentation. */
export type ReasonFactory<Message> =
  & ReasonDefinition
  & (Message extends (...values: infer Values) => string ? (...values: Values) => Reason
    : () => Reason);

/** Declares reasons; each key is a code. A reason with a fixed message is allocated only once. */
export function defineReasons<Table extends Readonly<Record<string, Declaration>>>(
  table: Table,
): { readonly [Code in keyof Table]: ReasonFactory<Table[Code]["message"]> } {
  const factories = Object.entries(table).map(([code, { message, ...info }]) => {
    const { severity } = info;
    const fixed = { code, severity, message };
    const create = typeof message === "string"
      ? () => fixed
      : (...values: never[]) => ({ code, severity, message: message(...values) });
    return [code, Object.assign(create, { code, ...info })];
  });
  return Object.fromEntries(factories);
}

/** The codes of some reasons. */
export function codesOf(...reasons: readonly { readonly code: string }[]): ReadonlySet<string> {
  return new Set(reasons.map(({ code }) => code));
}

/** The same reason, with a prefix that says which machine or step it is about. */
export function withContext(context: string, reason: Reason): Reason {
  return { ...reason, message: `${context}: ${reason.message}` };
}

/** A severity from the API; a missing or unknown value means `progress`. */
export function parseSeverity(text: string): Severity {
  return SEVERITIES.find((severity) => severity === text) ?? "progress";
}

/** The message of a reason, for a status field; empty without a reason. */
export function messageOf(reason: Reason | undefined): string {
  return reason?.message ?? "";
}
