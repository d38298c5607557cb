// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks the syntax, names, types and result type of a CEL expression, as Talos does before it
 * accepts a configuration.
 *
 * @module
 */

import { parse } from "@bufbuild/cel";
import { findNearest } from "../../base/nearest.ts";
import type { CelEnvironment } from "./environment.ts";
import { findResult, type Signature } from "./overloads.ts";
import { type CelType, scalar, showType } from "./cel_type.ts";

/** Longest expression that is parsed. */
const MAX_EXPRESSION_LENGTH = 4096;

type Expression = NonNullable<ReturnType<typeof parse>["expr"]>;

/** The variables (including macro variables) and functions that an expression can reference. */
interface Scope {
  readonly names: ReadonlyMap<string, CelType>;
  readonly signatures: ReadonlyMap<string, readonly Signature[]>;
}

/** Returns why an expression is invalid in an environment, or `undefined` if it is valid. */
export function celProblem(expression: string, environment: CelEnvironment): string | undefined {
  if (expression.length > MAX_EXPRESSION_LENGTH) {
    return `expression is longer than ${MAX_EXPRESSION_LENGTH} characters`;
  }
  try {
    const { expr } = parse(expression);
    const { kind } = typeOf(expr, environment);
    return kind === environment.result
      ? undefined
      : `expression output type is ${kind}, expected ${environment.result}`;
  } catch (error) {
    return error instanceof Error ? error.message.trim() : "syntax error";
  }
}

function typeOf(expression: Expression | undefined, scope: Scope): CelType {
  const kind = expression?.exprKind;
  switch (kind?.case) {
    case "constExpr":
      return constantType(kind.value.constantKind.case);
    case "identExpr":
      return nameType(kind.value.name, scope.names);
    case "selectExpr": {
      const field = fieldType(typeOf(kind.value.operand, scope), kind.value.field);
      return kind.value.testOnly ? scalar("bool") : field;
    }
    case "callExpr": {
      const { function: name, target, args } = kind.value;
      const receiver = target === undefined ? [] : [typeOf(target, scope)];
      return findResult(name, target !== undefined, [
        ...receiver,
        ...args.map((argument) => typeOf(argument, scope)),
      ], scope.signatures);
    }
    case "listExpr":
      return {
        kind: "list",
        of: commonType(kind.value.elements.map((item) => typeOf(item, scope))),
      };
    case "structExpr": {
      const { entries } = kind.value;
      const keys = entries.map(({ keyKind }) =>
        keyKind.case === "mapKey" ? typeOf(keyKind.value, scope) : scalar("string")
      );
      const values = entries.map(({ value }) => typeOf(value, scope));
      return { kind: "map", key: commonType(keys), of: commonType(values) };
    }
    case "comprehensionExpr": {
      // The macros `all`, `exists`, `map` and `filter` expand to a comprehension.
      const { iterRange, iterVar, iterVar2, accuVar, accuInit, loopCondition, loopStep, result } =
        kind.value;
      const [first, second] = itemTypes(typeOf(iterRange, scope));
      const names = new Map(scope.names).set(accuVar, typeOf(accuInit, scope));
      names.set(iterVar, first);
      if (iterVar2 !== "") names.set(iterVar2, second);
      const inner = { ...scope, names };
      typeOf(loopCondition, inner);
      typeOf(loopStep, inner);
      return typeOf(result, inner);
    }
    default:
      return scalar("dyn");
  }
}

function constantType(constant: string | undefined): CelType {
  switch (constant) {
    case "boolValue":
      return scalar("bool");
    case "int64Value":
      return scalar("int");
    case "uint64Value":
      return scalar("uint");
    case "doubleValue":
      return scalar("double");
    case "stringValue":
      return scalar("string");
    case "bytesValue":
      return scalar("bytes");
    default:
      return scalar("null");
  }
}

function nameType(name: string, names: Scope["names"]): CelType {
  const type = names.get(name);
  if (type !== undefined) return type;
  throw new Error(`undeclared reference to '${name}'${suggest(name, names.keys())}`);
}

function fieldType(type: CelType, name: string): CelType {
  if (type.kind === "dyn") return type;
  if (type.kind === "map") return type.of;
  const field = type.kind === "object" ? type.fields.get(name) : undefined;
  if (field !== undefined) return field;
  if (type.kind !== "object") throw new Error(`type '${showType(type)}' has no field '${name}'`);
  throw new Error(`undefined field '${name}'${suggest(name, type.fields.keys())}`);
}

function suggest(name: string, known: Iterable<string>): string {
  const names = [...known];
  const nearest = findNearest(name, names);
  return nearest === undefined
    ? `; valid names: ${names.join(", ")}`
    : `; did you mean '${nearest}'?`;
}

/** The type that all items share, or `dyn` if their types differ. */
function commonType(types: readonly CelType[]): CelType {
  const [first = scalar("dyn")] = types;
  return types.every((type) => showType(type) === showType(first)) ? first : scalar("dyn");
}

/** The types of the first and second iteration variable of a macro. */
function itemTypes(range: CelType): readonly [CelType, CelType] {
  if (range.kind === "list") return [range.of, range.of];
  if (range.kind === "map") return [range.key, range.of];
  if (range.kind === "dyn") return [range, range];
  throw new Error(`expression of type '${showType(range)}' cannot be the range of a comprehension`);
}
