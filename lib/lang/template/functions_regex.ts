// SPDX-License-Identifier: AGPL-3.0-or-later

/** Sprig's template functions for regular expressions, in RE2 syntax. @module */

import { type Matcher, RE2JS } from "re2js";
import { FunctionError, type ParameterType, type TemplateFunction } from "./template_function.ts";
import { asStringCollection, type Value } from "./values.ts";

const MAX_PATTERN_LENGTH = 8192;
const MAX_LENGTH = 16 * 2 ** 20;

/** Declares a function whose first arguments are a pattern and a text. */
function onMatches(
  work: (matches: Iterable<Matcher>, text: string, last: Value) => Value | FunctionError,
  ...takes: ParameterType[]
): TemplateFunction {
  return {
    takes: ["string", "string", ...takes],
    call: ([source, text, last = null]) => {
      const pattern = compile(String(source));
      if (pattern === undefined) {
        return new FunctionError(
          `the pattern must use RE2 syntax and have at most ${MAX_PATTERN_LENGTH} characters`,
        );
      }
      return work(matchesOf(pattern.matcher(String(text))), String(text), last);
    },
  };
}

function compile(source: string): RE2JS | undefined {
  try {
    return source.length > MAX_PATTERN_LENGTH ? undefined : RE2JS.compile(source);
  } catch {
    return undefined;
  }
}

/** As in Go, an empty match directly after another match does not count. */
function* matchesOf(matcher: Matcher): Generator<Matcher> {
  for (let end = -1; matcher.find(); end = matcher.end()) {
    if (matcher.end() !== end) yield matcher;
  }
}

function textsOf(matches: Iterable<Matcher>, count: number): string[] {
  return Iterator.from(matches).take(count < 0 ? Infinity : count)
    .map((match) => match.group() ?? "").toArray();
}

/** Expands `$1`, `${name}` and `$$`. An unknown group is empty. */
function expand(replacement: string, match: Matcher): string {
  return replacement.replace(/\$(?:\$|(\w+)|\{(\w+)\})/g, (_, bare?: string, braced?: string) => {
    const name = bare ?? braced;
    if (name === undefined) return "$";
    try {
      return match.group(/^\d+$/.test(name) ? Number(name) : name) ?? "";
    } catch {
      return "";
    }
  });
}

function replacing(change: (replacement: string, match: Matcher) => string): TemplateFunction {
  return onMatches((matches, text, replacement) => {
    let [result, done] = ["", 0];
    for (const match of matches) {
      result += text.slice(done, match.start()) + change(String(replacement), match);
      done = match.end();
      if (result.length > MAX_LENGTH) {
        return new FunctionError(`the result would have more than ${MAX_LENGTH} characters`);
      }
    }
    return result + text.slice(done);
  }, "string");
}

/** The functions by name. */
export const REGEX_FUNCTIONS: Readonly<Record<string, TemplateFunction>> = {
  regexMatch: onMatches((matches) => textsOf(matches, 1).length > 0),
  regexFind: onMatches((matches) => textsOf(matches, 1).join()),
  regexFindAll: onMatches(
    (matches, _, count) => asStringCollection(textsOf(matches, Number(count))),
    "int",
  ),
  regexReplaceAll: replacing(expand),
  regexReplaceAllLiteral: replacing((replacement) => replacement),
  regexQuoteMeta: {
    takes: ["string"],
    call: ([text]) => String(text).replace(/[\\.+*?()|[\]{}^$]/g, "\\$&"),
  },
};
