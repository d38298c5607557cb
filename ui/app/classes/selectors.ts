// SPDX-License-Identifier: AGPL-3.0-or-later

/** Finds the machines that the selectors of a machine class match. @module */

import { formatError } from "../../../lib/base/errors.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { MachineRow } from "../../core/fleet/row.ts";

/** A test of machines. With a problem, no machine matches. */
export interface Matcher {
  matches(row: MachineRow): boolean;
  readonly problem?: string;
}

/** Compiles selectors with the server's own parser. Each row is tested once. */
export function matcherOf(selectors: readonly string[]): Matcher {
  try {
    const queries = selectors.map(parseSelector);
    const known = new WeakMap<object, boolean>();
    return {
      matches({ labels }) {
        const matches = known.get(labels) ?? (queries.length > 0 && labelsMatch(queries, labels));
        known.set(labels, matches);
        return matches;
      },
    };
  } catch (error) {
    return { matches: () => false, problem: formatError(error) };
  }
}
