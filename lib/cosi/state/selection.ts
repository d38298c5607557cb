// SPDX-License-Identifier: AGPL-3.0-or-later

/** Compiles label queries and an ID regular expression into a resource filter. @module */

import { RE2JS } from "re2js";
import { CodedError } from "../../base/errors.ts";
import { type LabelQuery, labelsMatch, type LabelTerm } from "./label_query.ts";
import type { RawResource } from "./raw_resource.ts";
import type { Selection } from "./state.ts";

/** Tells whether a resource is selected. */
export type Matcher = (resource: RawResource) => boolean;

/** Compiles an RE2 regular expression. Matching takes linear time, even for untrusted input. */
function compileRegexp(source: string): RE2JS {
  try {
    return RE2JS.compile(source);
  } catch (cause) {
    throw new CodedError(
      "invalidArgument",
      `Cannot use ID query: ${
        JSON.stringify(source.slice(0, 200))
      } is not a valid regular expression`,
      { cause },
    );
  }
}

/**
 * The selection's term, if it is a single label equality. The index alone answers such a query, and
 * controllers make about a dozen of them in each reconcile.
 */
export function onlyEquality({ labelQueries, idRegexp }: Selection): LabelTerm | undefined {
  const terms = labelQueries?.length === 1 && !idRegexp ? labelQueries[0]?.terms : undefined;
  const term = terms?.length === 1 ? terms[0] : undefined;
  return term?.op === "equal" && !term.invert && term.values.length === 1 ? term : undefined;
}

/** The index lookups that a selection needs from a table. */
interface Selectable {
  labelled(key: string, value: string): RawResource[];
  candidates(queries: readonly LabelQuery[]): RawResource[];
}

/**
 * The selected resources, sorted by ID. `filter` checks candidates that the index cannot decide.
 */
export function select<R>(
  table: Selectable | undefined,
  selection: Selection,
  filter: (candidates: readonly RawResource[], matcher: Matcher) => R,
): readonly RawResource[] | R {
  const term = onlyEquality(selection);
  if (term !== undefined) return table?.labelled(term.key, term.values[0] ?? "") ?? [];
  const matcher = compileSelection(selection);
  const found = table?.candidates(selection.labelQueries ?? []) ?? [];
  return matcher === undefined ? found : filter(found, matcher);
}

/** Compiles a selection; `undefined` when it selects everything. */
export function compileSelection(selection: Selection): Matcher | undefined {
  const { labelQueries = [], idRegexp } = selection;
  const regexp = idRegexp === undefined || idRegexp === "" ? undefined : compileRegexp(idRegexp);
  const byLabel = labelQueries.length > 0 &&
    labelQueries.every(({ terms }) => terms.length > 0);
  if (regexp === undefined) {
    if (!byLabel) return undefined;
    return ({ metadata }) => labelsMatch(labelQueries, metadata.labels);
  }
  return ({ metadata }) =>
    (!byLabel || labelsMatch(labelQueries, metadata.labels)) &&
    regexp.matcher(metadata.id).find();
}
