// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Reads the value of a variable in an INI inventory. Ansible takes it as a Python literal if it is
 * one, and as text otherwise.
 *
 * @module
 */

import type { Value } from "../../lib/lang/template/values.ts";

const MAX_DEPTH = 50;
const TOKEN = /\s*(?:#.*|("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|[-+.\w]+|\S))/gy;
const INTEGER = /^[-+]?(?:0+|[1-9](?:_?\d)*|0x(?:_?[\da-f])+|0o(?:_?[0-7])+|0b(?:_?[01])+)$/i;
const FLOAT = /^[-+]?(?:(?:\d+\.\d*|\.\d+)(?:e[-+]?\d+)?|\d+e[-+]?\d+)$/i;
const WORDS = new Map<string, Value>([["True", true], ["False", false], ["None", null]]);
const ESCAPES = new Map(
  Object.entries({ n: "\n", t: "\t", r: "\r", a: "\x07", b: "\b", f: "\f", v: "\v" }),
);
const CLOSING = new Map([["[", "]"], ["(", ")"], ["{", "}"]]);

function unescape(text: string): string {
  return text.replace(
    /\\(?:x([\da-fA-F]{2})|u([\da-fA-F]{4})|([0-7]{1,3})|(.))/g,
    (all, byte, unit, octal, letter) =>
      letter === undefined
        ? String.fromCharCode(octal ? parseInt(octal, 8) : parseInt(byte ?? unit, 16))
        : ESCAPES.get(letter) ?? (`\\'"`.includes(letter) ? letter : all),
  );
}

function scalarOf(token: string): Value | undefined {
  if (/^["']./.test(token)) return unescape(token.slice(1, -1));
  if (token.length > 100) return undefined;
  if (!INTEGER.test(token)) return FLOAT.test(token) ? Number(token) : WORDS.get(token);
  return BigInt(token.replace(/[-+_]/g, "")) * (token.startsWith("-") ? -1n : 1n);
}

/** Takes items up to `closing` from `tokens`, which are in reverse order. */
function takeItems(tokens: string[], closing: string, depth: number): Value | undefined {
  const [keys, items]: [Value[], Value[]] = [[], []];
  let hasComma = false;
  while (tokens.at(-1) !== closing) {
    if (closing === "}") {
      const key = take(tokens, depth);
      if (key === undefined || typeof key === "object" || tokens.pop() !== ":") return undefined;
      keys.push(key);
    }
    const item = take(tokens, depth);
    if (item === undefined) return undefined;
    items.push(item);
    if (tokens.at(-1) === closing) break;
    if (tokens.pop() !== ",") return undefined;
    hasComma = true;
  }
  tokens.pop();
  if (closing === "}") return Object.fromEntries(items.map((item, at) => [keys[at], item]));
  return closing !== "]" && items.length === 1 && !hasComma ? items[0] : items;
}

function take(tokens: string[], depth: number): Value | undefined {
  const token = tokens.pop() ?? "";
  const closing = CLOSING.get(token);
  if (closing === undefined) return scalarOf(token);
  return depth < MAX_DEPTH ? takeItems(tokens, closing, depth + 1) : undefined;
}

/** Returns the literal's value, or else the text itself. `1, 2` is a list, as in Python. */
export function parsePythonLiteral(text: string): Value {
  const tokens: string[] = [];
  for (const [, token] of text.trim().matchAll(TOKEN)) {
    if (token === '"' || token === "'") return text;
    if (token !== undefined) tokens.push(token);
  }
  const value = tokens.length === 0 ? undefined : takeItems(["", ...tokens.reverse()], "", 0);
  return value === undefined ? text : value;
}
