// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Parses and renders YAML values that may contain `${ }` expressions and `vault:` secret
 * references.
 *
 * Only text from the source files is interpolated. A computed value is never interpolated again.
 *
 * @module
 */

import { isList, isMap, sortedKeys, type Value } from "../../../lib/lang/template/values.ts";
import type { Node } from "../document/node.ts";
import { sourceError } from "../finding.ts";
import { MODE_KEY } from "../modules/numeric_mode.ts";
import { parseReference, REFERENCE_FORM, VAULT_PREFIX } from "../secrets.ts";
import { typeOf } from "../value.ts";
import {
  evaluate,
  type Expression,
  type ExpressionContext,
  placeOf,
  readExpression,
} from "./expression.ts";
import { readSecret, type Scope } from "./scope.ts";

/** A parsed YAML value whose expressions and secret references are not evaluated yet. */
export type Cell =
  & { readonly node: Node }
  & (
    | { readonly kind: "constant" }
    | { readonly kind: "secret"; readonly reference: string }
    | { readonly kind: "text"; readonly parts: readonly (string | Expression)[] }
    | { readonly kind: "list"; readonly items: readonly Cell[] }
    | { readonly kind: "map"; readonly entries: Cells }
  );

/** Unevaluated values by name. */
export type Cells = ReadonlyMap<string, Cell>;

const MAX_TEXT_LENGTH = 16 << 20;

/** Reads a value and checks its expressions. */
export function readCell(node: Node, setting: ExpressionContext): Cell {
  const { value } = node;
  warnAboutLikelyMistakes(node, setting);
  if (isList(value)) {
    const items = node.items.map((item) => readCell(item, setting));
    if (items.some(({ kind }) => kind !== "constant")) return { node, kind: "list", items };
  } else if (isMap(value)) {
    const entries = readCells(node, setting);
    if (entries.values().some(({ kind }) => kind !== "constant")) {
      return { node, kind: "map", entries };
    }
  } else if (typeof value === "string" && value.startsWith(VAULT_PREFIX)) {
    const reference = value.slice(VAULT_PREFIX.length);
    if (setting.without?.includes("vault")) {
      setting.findings.error(
        node.place,
        "vault_ref_invalid_format",
        "A secret reference is not allowed here",
      );
    } else if (parseReference(reference) === undefined) {
      setting.findings.error(
        node.place,
        "vault_ref_invalid_format",
        `${REFERENCE_FORM}; plain text is written "\${ 'vault:' }…"`,
      );
    }
    return { node, kind: "secret", reference };
  } else if (typeof value === "string" && value.includes("${")) {
    return { node, kind: "text", parts: readParts(node, value, setting) };
  }
  return { node, kind: "constant" };
}

/**
 * Warns about valid but probably unintended values. `{{ }}` around unknown names may be meant for
 * another program.
 */
function warnAboutLikelyMistakes(node: Node, { findings, names }: ExpressionContext): void {
  if (typeof node.value === "number" && /^[1-9]\d*\.\d+0$/.test(node.written)) {
    findings.warn(
      node.place,
      "number_loses_digits",
      "A number loses the 0 at its end: put a version in quotes",
    );
  }
  for (const [key, each] of node.entries) {
    if (typeof each.value !== "bigint" || !/^0\d/.test(each.written) || !MODE_KEY.test(key)) {
      continue;
    }
    const message = "A mode loses its leading 0 and becomes a decimal number: put it in quotes";
    findings.warn(each.place, "number_loses_digits", message);
  }
  if (!node.written.includes("{{")) return;
  const found = node.written.matchAll(/\{\{-? *\.?((\w+)[\w.]*)/g).find(([, , root = ""]) =>
    Object.hasOwn(names, root)
  );
  if (found === undefined) return;
  findings.warn(
    node.placeAt(found.index),
    "template_in_yaml",
    `"{{ }}" is not evaluated outside a .tmpl file: write "\${ ${found[1]} }"`,
  );
}

/** Reads the values of a map. */
export function readCells(node: Node | undefined, setting: ExpressionContext): Cells {
  return new Map([...node?.entries ?? []].map(([key, each]) => {
    if (key.includes("${")) {
      setting.findings.error(
        each.keyPlace,
        "expression_invalid",
        'Expressions in map keys are not evaluated: build the whole map with one "${ {key: value} }"',
      );
    }
    return [key, readCell(each, setting)];
  }));
}

function readParts(node: Node, text: string, setting: ExpressionContext): (string | Expression)[] {
  const parts: (string | Expression)[] = [];
  let done = 0;
  for (let at = text.indexOf("${"); at >= 0; at = text.indexOf("${", done)) {
    if (text[at - 1] === "\\") {
      parts.push(text.slice(done, at - 1) + "${");
      done = at + 2;
      continue;
    }
    const end = findEnd(text, at + 2);
    if (end === undefined) {
      setting.findings.error(
        node.placeAt(at),
        "marker_unclosed",
        'This "${" has no "}": close it, or write "\\${" for the text itself',
      );
      break;
    }
    parts.push(text.slice(done, at), readExpression(node, setting, at + 2, end) ?? "");
    done = end + 1;
  }
  return [...parts, text.slice(done)].filter((part) => part !== "");
}

/** Finds the brace that closes a `${`, skipping map literals and quoted strings. */
function findEnd(text: string, from: number): number | undefined {
  let depth = 0;
  for (let at = from; at < text.length; at++) {
    const letter = text.charAt(at);
    if (letter === "{") depth++;
    else if (letter === "}" && depth-- === 0) return at;
    else if (letter === '"' || letter === "'") {
      const quote = text.startsWith(letter.repeat(3), at) ? letter.repeat(3) : letter;
      const isRaw = text.charAt(at - 1).toLowerCase() === "r";
      at += quote.length;
      while (at < text.length && !text.startsWith(quote, at)) {
        at += text[at] === "\\" && !isRaw ? 2 : 1;
      }
      at += quote.length - 1;
    }
  }
  return undefined;
}

/**
 * Evaluates a cell. A string that is exactly one `${ }` expression keeps the type of the result.
 *
 * @throws SourceError with the position of the failing expression or secret reference.
 */
export function renderCell(cell: Cell, scope: Scope): Value {
  switch (cell.kind) {
    case "constant":
      return cell.node.value;
    case "secret":
      return readSecret(scope, cell.reference, cell.node.place);
    case "list":
      return cell.items.map((item) => renderCell(item, scope));
    case "map":
      return renderCells(cell.entries, scope);
    case "text": {
      const [first] = cell.parts;
      if (cell.parts.length === 1 && typeof first === "object") return evaluate(first, scope);
      return renderText(cell, scope);
    }
  }
}

function renderText({ parts, node }: Extract<Cell, { kind: "text" }>, scope: Scope): string {
  let [text, marked] = ["", ""];
  for (const part of parts) {
    const piece = typeof part === "string" ? part : renderPart(part, scope);
    text += piece;
    marked += typeof part === "string" ? piece : scope.emptyValues?.mark(piece, part.parsed) ?? "";
    if (text.length <= MAX_TEXT_LENGTH) continue;
    throw sourceError(
      node.place,
      "limit_exceeded",
      `A rendered string may have at most ${MAX_TEXT_LENGTH >> 20} MiB`,
    );
  }
  scope.emptyValues?.record(text, marked);
  return text;
}

/** Evaluates every cell of a map. */
export function renderCells(cells: Cells, scope: Scope): Record<string, Value> {
  return Object.fromEntries([...cells].map(([key, cell]) => [key, renderCell(cell, scope)]));
}

function renderPart(expression: Expression, scope: Scope): string {
  const value = evaluate(expression, scope);
  if (typeof value !== "object") return String(value);
  throw sourceError(
    placeOf(expression),
    "type_mismatch",
    `"${expression.text}" gives ${
      typeOf(value)
    }, which cannot be part of a string: use the expression as the whole value, or use join()`,
  );
}

/** Returns the items of a loop: a list with its indexes, or a map sorted by key. */
export function renderItems(cell: Cell, scope: Scope): (readonly [index: Value, item: Value])[] {
  const value = renderCell(cell, scope);
  if (isList(value)) return value.map((item, index) => [BigInt(index), item]);
  if (isMap(value)) return sortedKeys(value).map((key) => [key, value[key] ?? null]);
  throw sourceError(
    cell.node.place,
    "type_mismatch",
    `A loop needs an array or an object, not ${typeOf(value)}`,
  );
}
