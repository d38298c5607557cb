// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the selectors and ranges of a PromQL query. Prometheus itself validates the query. @module */

/** A selector of series, such as `errors_total{job="shop"}[5m]`. */
export interface Selector {
  /** Without its range. */
  readonly series: string;
  /** 0 for an instant vector, also inside a subquery. */
  readonly rangeMs: number;
  /** How many samples the range must contain, so that its function returns a useful result. */
  readonly minSamples: 1 | 2;
}

const UNIT_MS: Readonly<Record<string, number>> = {
  "ms": 1,
  "": 1_000,
  "s": 1_000,
  "m": 60_000,
  "h": 3_600_000,
  "d": 86_400_000,
  "w": 604_800_000,
  "y": 31_536_000_000,
};

const STRING = /"(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*'|`[^`]*`/.source;
const TOKEN = new RegExp(
  [
    STRING,
    /#.*/.source,
    // A list of labels is one token, so that no label is taken for a metric.
    /(?:by|without|on|ignoring|group_left|group_right)\s*\([^)]*\)/.source,
    `\\{(?:${STRING}|[^"'\`}])*\\}`,
    /\[[^\]]*\]|[\w:.]+|\S/.source,
  ].join("|"),
  "gi",
);
const NAME = /^[a-z_:][\w:]*$/i;
const KEYWORD = /^(?:and|or|unless|atan2|bool|offset|group_left|group_right|inf|nan)$/i;
const START_OF_CALL = /^(?:by|without)?\s*\(/i;
const NEEDS_TWO_SAMPLES = /^(?:i?rate|increase|i?delta|deriv|predict_linear|changes|resets)$/;

function tokensOf(query: string): string[] {
  return (query.match(TOKEN) ?? []).filter((token) => !token.startsWith("#"));
}

/** The range of a token such as `[1m30s]` or `[1h:5m]`; 0 for any other token. */
function rangeMsOf(token: string): number {
  const [, range = ""] = /^\[\s*([\w.]+)/.exec(token) ?? [];
  return [...range.matchAll(/([\d.]+)(ms|[smhdwy]?)/g)]
    .reduce((sum, [, count, unit = ""]) => sum + (Number(count) || 0) * (UNIT_MS[unit] ?? 0), 0);
}

/** The longest range in a query, such as five minutes for `rate(errors[5m])`, in ms. */
export function rangeOfQuery(query: string): number {
  return Math.max(0, ...tokensOf(query).map(rangeMsOf));
}

/** The selectors of a query, in their order. */
export function listSelectors(query: string): Selector[] {
  const tokens = tokensOf(query);
  const tokenAt = (at: number): string => tokens[at] ?? "";
  const isMatchers = (at: number): boolean => tokenAt(at).startsWith("{");
  const isMetric = (at: number): boolean =>
    NAME.test(tokenAt(at)) && !KEYWORD.test(tokenAt(at)) && !START_OF_CALL.test(tokenAt(at + 1));
  return tokens.flatMap((_, start) => {
    const isStart = isMatchers(start) ? !isMetric(start - 1) : isMetric(start);
    if (!isStart) return [];
    const end = start + (isMatchers(start + 1) ? 2 : 1);
    return {
      series: tokens.slice(start, end).join(""),
      rangeMs: tokenAt(end).includes(":") ? 0 : rangeMsOf(tokenAt(end)),
      minSamples: NEEDS_TWO_SAMPLES.test(tokenAt(start - 2)) ? 2 : 1,
    };
  });
}
