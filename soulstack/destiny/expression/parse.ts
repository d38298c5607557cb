// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses a CEL expression, lists the variables and functions that it uses, and rewrites the
 * extensions `default`, `merge` and `where` into standard CEL.
 *
 * @module
 */

import { parse } from "@bufbuild/cel";
import { HOST_FIELDS } from "./names.ts";

/** A node of an expression's syntax tree. */
export type Tree = NonNullable<ReturnType<typeof parse>["expr"]>;
type Call = Extract<Tree["exprKind"], { case: "callExpr" }>["value"];

/** A variable with the literal keys that follow it. */
export interface Read {
  readonly path: readonly [string, ...string[]];
  readonly offset: number;
  /** Whether `has()` or `default()` tests for the last key. */
  readonly isTested?: boolean;
  /** The string literals that the variable is compared with, if this use is only a comparison. */
  readonly comparedWith: readonly string[];
  /** The keys that the expression takes from computed values, as `b` in `list[0].b`. */
  readonly computedKeys?: ReadonlySet<string>;
}

/** A function call in an expression. */
export interface FunctionCall {
  readonly name: string;
  readonly offset: number;
  readonly isMethod: boolean;
  /** For each argument: its value if it is a string literal, otherwise `undefined`. */
  readonly texts: readonly (string | undefined)[];
}

/** The argument of one `vault()` call, split at each `+`. */
export interface SecretPath {
  readonly offset: number;
  /** For each operand: its value if it is a string literal, and the variables it depends on. */
  readonly parts: readonly { readonly text: string | undefined; readonly reads: readonly Read[] }[];
}

/** A parsed expression, with the variables that it reads and the functions that it calls. */
export interface Parsed {
  readonly tree: Tree;
  readonly reads: readonly Read[];
  readonly calls: readonly FunctionCall[];
  readonly secretPaths: readonly SecretPath[];
}

const MAX_LENGTH = 16_384;
const TYPE_NAMES = new Set("bool bytes double int list map null_type string type uint".split(" "));

/** A plain variable path. Most expressions match it and bypass the library's slow parser. */
const PLAIN_PATH =
  /^(?:input|vars|essence|compute|register|soulprint|item|state)(?:\.[a-z_]\w*){0,9}$/;

/** Functions whose result can be larger than their arguments. */
const GROWING = new Set(["_+_", "replace", "join", "format", "split"]);

function treeOf(exprKind: Tree["exprKind"]): Tree {
  return { $typeName: "cel.expr.Expr", id: 0n, exprKind };
}

function named(name: string): Tree {
  return treeOf({ case: "identExpr", value: { $typeName: "cel.expr.Expr.Ident", name } });
}

function select(operand: Tree, field: string, testOnly = false): Tree {
  return treeOf({
    case: "selectExpr",
    value: { $typeName: "cel.expr.Expr.Select", operand, field, testOnly },
  });
}

function call(name: string, ...args: Tree[]): Tree {
  return treeOf({
    case: "callExpr",
    value: { $typeName: "cel.expr.Expr.Call", function: name, args },
  });
}

function listOf(elements: Tree[]): Tree {
  return treeOf({
    case: "listExpr",
    value: { $typeName: "cel.expr.Expr.CreateList", elements, optionalIndices: [] },
  });
}

function textOf(tree: Tree | undefined): string | undefined {
  const constant = tree?.exprKind.case === "constExpr"
    ? tree.exprKind.value.constantKind
    : undefined;
  return constant?.case === "stringValue" ? constant.value : undefined;
}

/** Splits `a.b` or `a['b']` into the operand `a` and the key `b`. */
function splitKey({ exprKind: kind }: Tree): readonly [Tree, string] | undefined {
  if (kind.case === "selectExpr") {
    return kind.value.operand && [kind.value.operand, kind.value.field];
  }
  if (kind.case !== "callExpr" || kind.value.function !== "_[_]") return undefined;
  const [operand, key] = [kind.value.args[0], textOf(kind.value.args[1])];
  return operand === undefined || key === undefined ? undefined : [operand, key];
}

/** Builds an expression that tests whether every key of a path exists. */
function presenceOf(tree: Tree): Tree | undefined {
  const split = splitKey(tree);
  if (split === undefined) return undefined;
  const [before, here] = [presenceOf(split[0]), select(...split, true)];
  return before === undefined ? here : call("_&&_", before, here);
}

interface Walk {
  readonly reads: Read[];
  readonly calls: FunctionCall[];
  readonly secretPaths: SecretPath[];
  /** Like `reads`, but each use of a loop variable adds the variables that its list comes from. */
  readonly origins: Read[];
  readonly computedKeys: Set<string>;
  readonly offsetOf: (tree: Tree) => number;
  /** The loop variables of macros, each with the variables that its list is computed from. */
  readonly bound: ReadonlyMap<string, readonly Read[]>;
  readonly isTested: boolean;
  readonly isInWhere: boolean;
}

/** Records the variables and calls of a tree, and rewrites the tree in place. */
function visit(
  tree: Tree | undefined,
  walk: Walk,
  keys: string[] = [],
  comparedWith: string[] = [],
): void {
  if (tree === undefined) return;
  const kind = tree.exprKind;
  const split = splitKey(tree);
  if (split !== undefined) {
    const inner = kind.case === "selectExpr" && kind.value.testOnly
      ? { ...walk, isTested: true }
      : walk;
    return visit(split[0], inner, [split[1], ...keys], comparedWith);
  }
  if (kind.case !== "identExpr" || walk.bound.has(kind.value.name)) {
    for (const key of keys) walk.computedKeys.add(key);
  }
  if (kind.case === "identExpr") {
    const { name } = kind.value;
    const origins = walk.bound.get(name);
    if (origins !== undefined) walk.origins.push(...origins);
    else if (walk.isInWhere && HOST_FIELDS.has(name)) {
      tree.exprKind = select(named("@host"), name).exprKind;
    } else if (!TYPE_NAMES.has(name) && !name.startsWith("@")) {
      const [{ isTested, computedKeys }, offset] = [walk, walk.offsetOf(tree)];
      const read: Read = { path: [name, ...keys], offset, isTested, comparedWith, computedKeys };
      walk.reads.push(read);
      walk.origins.push(read);
    }
  } else if (kind.case === "callExpr") {
    tree.exprKind = visitCall(kind.value, walk.offsetOf(tree), walk).exprKind;
  } else if (kind.case === "listExpr") kind.value.elements.forEach((each) => visit(each, walk));
  else if (kind.case === "structExpr") {
    if (kind.value.messageName !== "") throw new Error("a name cannot stand before a map");
    for (const { keyKind, value } of kind.value.entries) {
      if (keyKind.case === "mapKey") visit(keyKind.value, walk);
      visit(value, walk);
    }
  } else if (kind.case === "comprehensionExpr") {
    const loop = kind.value;
    if (loop.iterVar.startsWith("__")) throw new Error('no name may begin with "__"');
    const bound = new Map(walk.bound).set(loop.iterVar, visitForOrigins(loop.iterRange, walk));
    visit(loop.loopStep, { ...walk, bound });
    if (loop.iterRange !== undefined) loop.iterRange = call("@spend", loop.iterRange);
  }
}

/** Visits a tree, and returns the variables that its value depends on. */
function visitForOrigins(tree: Tree | undefined, walk: Walk): Read[] {
  const known = walk.origins.length;
  visit(tree, walk);
  return [...new Set(walk.origins.slice(known))];
}

function operandsOfSum(tree: Tree): Tree[] {
  const { exprKind: kind } = tree;
  return kind.case === "callExpr" && kind.value.function === "_+_"
    ? kind.value.args.flatMap(operandsOfSum)
    : [tree];
}

/** Keeps the parts of a path apart, so that each can be checked when it is evaluated. */
function visitSecretPath(path: Tree, offset: number, walk: Walk): Tree {
  const operands = operandsOfSum(path);
  walk.calls.push({ name: "vault", offset, isMethod: false, texts: [textOf(path)] });
  const parts = operands.map((each) => ({
    text: textOf(each),
    reads: visitForOrigins(each, walk),
  }));
  const value = BigInt(walk.secretPaths.push({ offset, parts }) - 1);
  const index = treeOf({
    case: "constExpr",
    value: { $typeName: "cel.expr.Constant", constantKind: { case: "int64Value", value } },
  });
  return call("vault", call("@path", index, listOf(operands)));
}

function visitCall(made: Call, offset: number, walk: Walk): Tree {
  const { function: name, target, args } = made;
  const [first, second] = args;
  visit(target, walk);
  if (name === "where" && target !== undefined) {
    return filterHosts(target, args, {
      ...walk,
      offsetOf: () => offset,
    });
  }
  if (name === "vault" && first && !second && !target) return visitSecretPath(first, offset, walk);
  const compared = ["_==_", "_!=_", "@in"].includes(name)
    ? args.flatMap((each) =>
      each.exprKind.case === "listExpr" ? each.exprKind.value.elements : [each]
    )
      .flatMap((each) => textOf(each) ?? [])
    : [];
  for (const [index, each] of args.entries()) {
    const inner = { ...walk, isTested: name === "default" && index === 0 };
    visit(each, inner, [], name === "@in" && index === 1 ? [] : compared);
  }
  if (/^_*[a-z]/i.test(name)) {
    walk.calls.push({ name, offset, isMethod: target !== undefined, texts: args.map(textOf) });
  }
  if (name === "default") {
    const isThere = first && presenceOf(first);
    if (first && isThere && second && args.length === 2 && !target) {
      return call("_?_:_", isThere, first, second);
    }
    throw new Error("default() takes a field and a value, as in default(input.port, 80)");
  }
  if (name === "has") throw new Error("has() takes a field, as in has(input.port)");
  if (name === "merge") {
    if (target === undefined && first !== undefined) return call(name, listOf(args));
    throw new Error("merge() takes maps, as in merge(vars.usual, input.own)");
  }
  const isGathering = first?.exprKind.case === "identExpr" &&
    first.exprKind.value.name === "@result";
  if (name === "_+_" && isGathering && second?.exprKind.case === "listExpr") {
    return call("@append", ...args);
  }
  const tree = treeOf({ case: "callExpr", value: withMarkedParts(made) });
  return GROWING.has(name) ? call("@spend", tree) : tree;
}

/** Passes the computed parts from which a call builds a string to the `mark` of an evaluation. */
function withMarkedParts(made: Call): Call {
  const { function: name, target, args } = made;
  const part = (tree: Tree) => tree.exprKind.case === "constExpr" ? tree : call("@part", tree);
  if (name === "_+_") return { ...made, args: args.map(part) };
  if (name === "replace") {
    return {
      ...made,
      args: args.map((arg, at) => at === 1 ? part(arg) : arg),
    };
  }
  if (name === "format") return { ...made, args: args.map((arg) => call("@parts", arg)) };
  return name === "join" && target ? { ...made, target: call("@joined", target) } : made;
}

function filterHosts(hosts: Tree, args: readonly Tree[], walk: Walk): Tree {
  const text = args.length === 1 ? textOf(args[0]) : undefined;
  const predicate = text === undefined ? undefined : parse(text).expr;
  const filter = parse("[].filter(host, true)").expr;
  if (predicate === undefined || filter?.exprKind.case !== "comprehensionExpr") {
    throw new Error(`where() takes one condition in quotes, as in where("'db' in covens")`);
  }
  visit(predicate, { ...walk, isInWhere: true });
  const [sofar, loop] = [named("@result"), filter.exprKind.value];
  loop.iterVar = "@host";
  loop.iterRange = call("@spend", hosts);
  loop.loopStep = call("_?_:_", predicate, call("@append", sofar, listOf([named("@host")])), sofar);
  return filter;
}

/** Parses an expression, or returns the reason and offset of the syntax error. */
export function parseExpression(text: string): Parsed | { reason: string; offset: number } {
  if (text.length > MAX_LENGTH) {
    return { reason: `it has more than ${MAX_LENGTH} characters`, offset: 0 };
  }
  try {
    const [root = "", ...keys] = text.split(".");
    const { expr: tree, sourceInfo } = PLAIN_PATH.test(text)
      ? {
        expr: keys.reduce((operand, key) => select(operand, key), named(root)),
        sourceInfo: undefined,
      }
      : parse(text);
    if (tree === undefined) return { reason: "it is empty", offset: 0 };
    const found: Pick<Walk, "reads" | "calls" | "secretPaths"> = {
      reads: [],
      calls: [],
      secretPaths: [],
    };
    const offsetOf = ({ id }: Tree) => sourceInfo?.positions[String(id)] ?? 0;
    visit(tree, {
      ...found,
      offsetOf,
      origins: [],
      computedKeys: new Set(),
      bound: new Map(),
      isTested: false,
      isInWhere: false,
    });
    return { tree, ...found };
  } catch (error) {
    if (error instanceof RangeError) return { reason: "it is nested too deeply", offset: 0 };
    const { message, location } = error as Error & { location?: { start: { offset: number } } };
    return {
      reason: message.replace(/^<input>:\d+:\d+: /, ""),
      offset: location?.start.offset ?? 0,
    };
  }
}
