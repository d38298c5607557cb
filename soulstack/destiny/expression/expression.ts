// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the CEL expressions of a source file when the file is read, and evaluates them during a
 * run. Errors carry the position of the expression.
 *
 * @module
 */

import { isCelError, plan } from "@bufbuild/cel";
import { REDACTED } from "../../../lib/base/redact.ts";
import type { Value, ValueMap } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import {
  type Findings,
  type SourceError,
  sourceError,
  type SourcePosition,
  suggest,
} from "../finding.ts";
import { memoize } from "../memoize.ts";
import { parseReference, REFERENCE_FORM, type Secrets } from "../secrets.ts";
import { isAmong, mapOf, mapScalars, textsOf, typeOf } from "../value.ts";
import { withoutMarks } from "./empty_values.ts";
import {
  ENVIRONMENT,
  type EvaluationContext,
  fromCel,
  toCel,
  withEvaluationContext,
} from "./functions.ts";
import { type Names, resolveStaticPath } from "./names.ts";
import {
  type FunctionCall,
  type Parsed,
  parseExpression,
  type Read,
  type SecretPath,
} from "./parse.ts";
import { findPattern } from "./pattern.ts";
import { readSecret, type Scope, valuesFor } from "./scope.ts";
import { findPathFault, isConfining, prefixOf } from "./secret_path.ts";

/** A parsed expression and its location in a source file. */
export interface Expression {
  readonly text: string;
  readonly parsed: Parsed;
  readonly node: Node;
  /** The offset of the expression in the node's text. */
  readonly start: number;
  /** For each `vault()` call: which parts of its path depend on the input. */
  readonly partsFromInput: readonly (readonly boolean[])[];
}

/** The names and functions available to the expressions at one position. */
export interface ExpressionContext {
  readonly findings: Findings;
  readonly names: Names;
  /** Functions that may not be called at this position. */
  readonly without?: readonly string[];
  /** Collects the variables that the expressions read. */
  readonly reads?: Read[];
}

/**
 * Functions that conditions may not call, because a condition must give the same result on every
 * evaluation.
 */
export const IMPURE = ["now", "vault"];

/** Syntax from other languages that users often try, with the equivalent here. */
const FOREIGN_SYNTAX_HINTS = [
  [/^(\$\{|\{\{)/, "this key is an expression as a whole, write it without the braces"],
  [/ is (not |un)?defined\b/, "test for a field with has(), as in has(input.port)"],
  [/(^|[\s(])(and|or|not)\s/, 'write && for "and", || for "or" and ! for "not"'],
  [/[^|]\| ?[a-z]/, "there are no filters; call a function, as in default(input.port, 80)"],
] as const;
const QUOTED = /'[^']*'|"[^"]*"/g;

const parseOnce = memoize(20_000, parseExpression);
const programs = new WeakMap<Parsed, ReturnType<typeof plan>>();

/** Parses and checks an expression, which is either a whole node or a range of the node's text. */
export function readExpression(
  node: Node | undefined,
  setting: ExpressionContext,
  from = 0,
  to?: number,
): Expression | undefined {
  if (node === undefined || typeof node.value === "object") return undefined;
  const written = String(node.value).slice(from, to);
  const [text, start] = [written.trim(), from + written.length - written.trimStart().length];
  const parsed = parseOnce(text);
  const { findings, names } = setting;
  const at = ({ offset }: { readonly offset: number }) => node.placeAt(start + offset);
  if (to !== undefined && /^[A-Z][A-Z\d_]*(?:$|[:#%])/.test(text)) {
    findings.error(
      node.placeAt(start),
      "unknown_name",
      `Unknown name "${text}": write a shell variable as \\\${${text}}`,
    );
    return undefined;
  }
  if ("reason" in parsed) {
    const reason = FOREIGN_SYNTAX_HINTS.find(([sign]) =>
      sign.test(text.replace(QUOTED, ""))
    )?.[1] ??
      parsed.reason;
    findings.error(at(parsed), "expression_invalid", `Cannot read the expression: ${reason}`);
    return undefined;
  }
  const isGuarded = guardedIn(parsed, names);
  for (const read of parsed.reads) {
    setting.reads?.push(read);
    const { way, fault } = resolveStaticPath(read.path, names);
    if (fault && !isGuarded(read)) findings.error(at(read), fault.code, fault.message);
    const { choices, ruleOut } = way[read.path.length - 1] ?? {};
    for (const literal of read.comparedWith) {
      const hint = choices === undefined || isAmong(literal, choices)
        ? ruleOut?.(literal)
        : suggest(literal, choices.map(String));
      if (hint === undefined) continue;
      findings.warn(
        at(read),
        "enum_literal_unknown",
        `${read.path.join(".")} is never "${literal}": ${hint}`,
      );
    }
  }
  for (const call of parsed.calls) {
    const fault = faultOfCall(call, setting);
    if (fault !== undefined) findings.error(at(call), ...fault);
  }
  const partsFromInput = parsed.secretPaths.map((path) => readSecretPath(path, at(path), setting));
  return { text, parsed, node, start, partsFromInput };
}

/**
 * A shared file can test for an input that only some scenarios have. The same expression may then
 * read that input, and the registers of tasks that only those scenarios have.
 */
function guardedIn({ reads }: Parsed, names: Names): (read: Read) => boolean {
  const tested = reads.flatMap(({ path: [name, key = ""], isTested }) =>
    isTested && name === "input" && names[name]?.foreignKeys?.has(key) ? key : []
  );
  return ({ path: [name, key = ""] }) =>
    name === "input"
      ? tested.includes(key)
      : tested.length > 0 && /^registers?$/.test(name) && names[name]?.keys?.get(key) === undefined;
}

function readSecretPath(
  { parts }: SecretPath,
  place: SourcePosition,
  { names, findings }: ExpressionContext,
): boolean[] {
  const fromInput = parts.map(({ reads }) =>
    reads.some(({ path }) => resolveStaticPath(path, names).way.some((each) => each.isFromInput))
  );
  const prefix = prefixOf(parts.map(({ text }) => text ?? "x"), fromInput);
  // The name of the service is not known here, so any folder at that depth may be its own.
  const folders = /^secret\/(?:services\/)?[^/#]+\//.exec(prefix) ?? [];
  if (fromInput.includes(true) && !isConfining(prefix, folders)) {
    findings.warn(
      place,
      "vault_ref_from_input",
      'The input chooses this path, so it can no longer name the secrets of another incarnation: if it must, declare "vault_scope" in the manifest',
    );
  }
  return fromInput;
}

function faultOfCall(
  { name, isMethod, texts }: FunctionCall,
  { without }: ExpressionContext,
): [string, string] | undefined {
  if (without?.includes(name)) {
    return ["unknown_function", `${name}() cannot be used here`];
  }
  if (name === "default" || name === "merge") return undefined;
  const forms = [...ENVIRONMENT.funcs.find(name) ?? []];
  if (forms.length === 0) {
    const all = [...ENVIRONMENT.funcs].map(({ name }) => name).filter((name) =>
      /^[a-z]\w*$/.test(name)
    );
    const hint = name === "keys" || name === "values"
      ? "write m.map(k, k) or m.map(k, m[k])"
      : suggest(name, new Set(["default", "size", ...all.reverse()]));
    return ["unknown_function", `There is no function ${name}(): ${hint}`];
  }
  if (
    !forms.some((form) =>
      (form.target !== undefined) === isMethod && form.arguments.length === texts.length
    )
  ) {
    return ["unknown_function", `${name}() is called as ${forms.map(({ id }) => id).join(" or ")}`];
  }
  const text = texts.at(-1);
  if (text === undefined) return undefined;
  if (name === "matches" && !findPattern(text)) {
    return ["expression_invalid", "The pattern of matches() must use RE2 syntax"];
  }
  return name === "vault" && !parseReference(text)
    ? ["vault_ref_invalid_format", REFERENCE_FORM]
    : undefined;
}

/** Returns the position at which an expression starts. */
export function placeOf({ node, start }: Expression): SourcePosition {
  return node.placeAt(start);
}

function compute(parsed: Parsed, values: ValueMap, outside: EvaluationContext): Value | Error {
  try {
    const program = programs.get(parsed) ?? plan(ENVIRONMENT, parsed.tree);
    programs.set(parsed, program);
    return withEvaluationContext(outside, () => {
      const result = program(
        Object.fromEntries(Object.entries(values).map(([name, value]) => [name, toCel(value)])),
      );
      return isCelError(result) ? new Error(result.message) : fromCel(result);
    });
  } catch (error) {
    return error as Error;
  }
}

/**
 * Evaluates an expression.
 *
 * @throws SourceError with the position of the expression.
 */
export function evaluate(expression: Expression, scope: Scope): Value {
  const { parsed, node, partsFromInput } = expression;
  const { secrets, nowMs, emptyValues } = scope;
  const values = valuesFor(parsed.reads, scope);
  const fetched = new Map<string, Value>();
  let missing: unknown;
  const vault = (reference: string): Value => {
    try {
      const value = readSecret(scope, reference, node.place);
      fetched.set(reference, value);
      return value;
    } catch (error) {
      throw missing = error;
    }
  };
  const checkPath = (index: number, parts: readonly string[]) => {
    const fault = findPathFault(parts, partsFromInput[index] ?? [], scope);
    if (fault === undefined) return;
    throw missing = sourceError(placeOf(expression), "vault_ref_not_allowed", fault);
  };
  let hasEmptyPart = false;
  const mark = (part: string) => emptyValues?.mark(part, parsed) ?? part;
  const watch = (part: string) => {
    hasEmptyPart ||= mark(part) !== part;
    return part;
  };
  const result = compute(parsed, values, { nowMs, vault, checkPath, mark: watch });
  if (missing !== undefined) throw missing;
  if (typeof result === "boolean") return result;
  const ofMasked = scope.isRedacted || fetched.size === 0 && !secrets.areIn(values)
    ? result
    : compute(parsed, mapOf(secrets.maskValue(values)), {
      nowMs,
      vault: (reference) => mapScalars(fetched.get(reference) ?? "", () => REDACTED),
    });
  if (result instanceof Error) throw failure(expression, result, ofMasked, secrets);
  if (ofMasked !== result) secrets.hideDerived(result, ofMasked instanceof Error ? null : ofMasked);
  if (hasEmptyPart) {
    const vault = (reference: string) => fetched.get(withoutMarks(reference)) ?? "";
    const marked = compute(parsed, values, { nowMs, vault, mark });
    const texts = marked instanceof Error ? [] : textsOf(marked);
    textsOf(result).forEach((text, at) => emptyValues?.record(text, texts[at] ?? ""));
  }
  return result;
}

function failure(
  expression: Expression,
  error: Error,
  ofMasked: Value | Error,
  secrets: Secrets,
): SourceError {
  const isHarmless = ofMasked instanceof Error && ofMasked.message === error.message;
  const reason = isHarmless ? secrets.mask(error.message) : "it fails on the value of a secret";
  // deno-lint-ignore batuta/no-message-matching -- the CEL library writes this text
  const hint = reason.startsWith("field not found")
    ? "; test for the field with has() or use default()"
    : "";
  return sourceError(
    placeOf(expression),
    "expression_failed",
    `Cannot evaluate "${expression.text}": ${reason}${hint}`,
  );
}

/** Evaluates a condition. An absent condition is true. */
export function evaluateCondition(condition: Expression | undefined, scope: Scope): boolean {
  if (condition === undefined) return true;
  const value = evaluate(condition, scope);
  if (typeof value === "boolean") return value;
  throw sourceError(
    placeOf(condition),
    "type_mismatch",
    `"${condition.text}" must give true or false, not ${typeOf(value)}: compare it with something`,
  );
}
