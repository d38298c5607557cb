// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Why an operation has not finished, in the form of a Kubernetes condition.
 *
 * Programs decide by `code`, `severity` and `subjects`. The message is for people only: it can
 * contain text from users and machines, and it can be reworded at any time.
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

/** Each waiting machine stores its reason, so a long list would grow with the square of a cluster. */
const MAX_SUBJECTS = 7;

/** One occurrence of a declared reason. */
export interface Reason {
  /** Stable and published, in PascalCase: `DrainBlockedByPDB`. */
  readonly code: string;
  readonly severity: Severity;
  /** Starts in lower case and has no full stop, so that it can be part of another message. */
  readonly message: string;
  /** What the message names, such as the machines that an operation waits for. See {@linkcode about}. */
  readonly subjects?: readonly string[];
  /** When the condition began, if that is stored. Otherwise a wait counts from its first report. */
  readonly sinceMs?: number;
}

/** A machine is named by its UUID, a rollout by its ID, and a workload as NAMESPACE/NAME. */
export type SubjectKind = "machine" | "rollout" | "workload";

/** A message, with its subjects if it has any. */
type Message = string | Pick<Reason, "message" | "subjects">;

/** The documentation of a code, in full sentences. */
export interface ReasonDefinition {
  readonly code: string;
  readonly severity: Severity;
  /** What the code means. */
  readonly description: string;
  /** How Batuta continues without help, if that is more than "automatically". */
  readonly outlook?: string;
  /** The reason is a consequence of other waits, and is shown only when no better cause is known. */
  readonly isSummary?: boolean;
}

/** `resources/reasons/advice.ts` documents the fields, and the catalogue checks their values. */
type Advice =
  & { readonly description: string; readonly loss: Readonly<Record<"loss" | "loses", string>> }
  & Partial<Record<"action" | "command", unknown>>;

/** The ways to end a problem are declared with its code, and nowhere else. */
type Declaration =
  & Omit<ReasonDefinition, "code">
  & { readonly message: string | ((...values: never[]) => Message) }
  & (
    | { readonly severity: Severity; readonly remedies: readonly [Advice, ...Advice[]] }
    | { readonly severity: "blocked"; readonly outlook: string }
    | { readonly severity: "progress" }
  );

/** Creates a {@linkcode Reason} from the values of its message; also carries the documentation. */
export type ReasonFactory<Declared extends Declaration> =
  & ReasonDefinition
  & Pick<Declared, keyof Declared & "remedies">
  & (Declared["message"] extends (...values: infer Values) => Message
    ? (...values: Values) => Reason
    : () => Reason);

/** Declares reasons; each key is a code. A reason with a fixed message is allocated only once. */
export function defineReasons<const Table extends Readonly<Record<string, Declaration>>>(
  table: Table,
): { readonly [Code in keyof Table]: ReasonFactory<Table[Code]> } {
  const factories = Object.entries(table).map(([code, { message, ...info }]) => {
    const { severity } = info;
    const fixed = { code, severity, message };
    const create = typeof message === "string" ? () => fixed : (...values: never[]) => {
      const made = message(...values);
      return typeof made === "string"
        ? { code, severity, message: made }
        : { code, severity, ...made };
    };
    return [code, Object.assign(create, { code, ...info })];
  });
  return Object.fromEntries(factories);
}

/** Adds subjects to a reason, so that no program has to search its message for them. */
export function about<R extends Pick<Reason, "message" | "subjects">>(
  reason: R,
  ids: readonly string[],
  kind: SubjectKind = "machine",
): R {
  const added = ids.filter(Boolean).slice(0, MAX_SUBJECTS).map((id) => `${kind}/${id}`);
  return added.length === 0
    ? reason
    : { ...reason, subjects: [...new Set([...reason.subjects ?? [], ...added])] };
}

/** The IDs of a reason's subjects of one kind. */
export function subjectsOf(
  { subjects = [] }: Pick<Reason, "subjects">,
  kind: SubjectKind,
): string[] {
  return subjects.flatMap((each) => each.startsWith(`${kind}/`) ? each.slice(kind.length + 1) : []);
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
