// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that the selectors of a machine class match, and the selector of a filter. @module */

import { formatError } from "../../../lib/base/errors.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import {
  findFilterSyntax,
  findShortName,
  labelsInUse,
} from "../../../resources/machine/class_selector.ts";
import { parseFilter } from "../../core/fleet/filter.ts";
import type { MachineRow } from "../../core/fleet/row.ts";

/** A test of machines. With a problem, no machine matches. */
export interface Matcher {
  matches(row: MachineRow): boolean;
  readonly problem?: string;
  /** A term is accepted, but is probably a mistake. */
  readonly advice?: string | undefined;
}

/**
 * Compiles selectors with the server's own parser, and refuses what the server would. Each row is
 * tested once.
 *
 * @param added Those of the selectors that are not stored yet. A stored one keeps its meaning.
 */
export function matcherOf(
  selectors: readonly string[],
  added: readonly string[] = [],
  rows: readonly MachineRow[] = [],
): Matcher {
  try {
    const queries = selectors.map(parseSelector);
    const isInUse = labelsInUse(() => rows);
    const problem = added.map((selector) => findFilterSyntax(selector, isInUse)).find(Boolean);
    if (problem !== undefined) return { matches: () => false, problem };
    const known = new WeakMap<object, boolean>();
    return {
      matches({ labels }) {
        const matches = known.get(labels) ?? (queries.length > 0 && labelsMatch(queries, labels));
        known.set(labels, matches);
        return matches;
      },
      advice: queries.map((query) => findShortName(query, isInUse)).find(Boolean),
    };
  } catch (error) {
    return { matches: () => false, problem: formatError(error) };
  }
}

/** The selector that matches exactly the machines that a filter shows, or why there is none. */
export function selectorOfFilter(
  query: string,
  rows: readonly MachineRow[],
): { selector: string; problem?: undefined } | { selector?: undefined; problem: string } {
  const { matches, terms, problem } = parseFilter(query, rows);
  if (problem !== undefined) return { problem };
  const isInUse = labelsInUse(() => rows);
  // A word also finds the label of that name.
  const spelled = terms.map(({ text, selector }) =>
    selector ?? (isInUse(text.replace(/^!/, "")) ? text : undefined)
  );
  const selector = spelled.join(", ");
  const saved = matcherOf([selector], [selector], rows);
  const isSame = !spelled.includes(undefined) && saved.problem === undefined &&
    rows.every((row) => saved.matches(row) === matches(row));
  if (isSame) return { selector };
  const others = terms.filter((term) => term.selector === undefined).map(({ text }) => text);
  return {
    problem: others.length === 0 && saved.problem ||
      `A class selects only by whole labels, such as site=north or label:gpu, so it cannot express ${
        others.join(" ") || query
      }`,
  };
}
