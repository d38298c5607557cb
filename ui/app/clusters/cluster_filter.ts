// SPDX-License-Identifier: AGPL-3.0-or-later

/** Parses the filter of the cluster list. @module */

import { type Filter, parseTerms } from "../../core/fleet/filter_terms.ts";
import { matching } from "../../core/text/matching.ts";

interface Filtered {
  readonly words: string;
  readonly labels: Readonly<Record<string, string>>;
}

/** A label term matches the whole value, so that `env=prod` does not select `env=prod-test`. */
export function parseClusterFilter(text: string, rows: readonly Filtered[]): Filter<Filtered> {
  return parseTerms<Filtered>(text, rows, (key, sign, value) => {
    if (key !== undefined && sign !== ":") return undefined;
    const matches = matching(`${key ?? ""}${sign}${value}`);
    return ({ words }) => matches(words);
  });
}
