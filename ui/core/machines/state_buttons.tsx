// SPDX-License-Identifier: AGPL-3.0-or-later

/** Toggle buttons that filter a list by state. @module */

import { termsOf } from "../fleet/filter_terms.ts";
import { type MachineState, STATES_BY_SEVERITY, stateWord } from "../fleet/row.ts";
import { Badge } from "../parts/badge.tsx";
import { formatNumber } from "../text/format.ts";

/** The name of each state in one kind of list. */
type StateWords = (state: MachineState) => string;

/** Returns the filter term for a state. */
export function stateTerm(state: MachineState, wordOf: StateWords = stateWord): string {
  return wordOf(state).replace(" ", "-");
}

/** Removes the state terms from a filter. */
export function withoutStates(query: string, wordOf: StateWords = stateWord): string {
  const states = STATES_BY_SEVERITY.map((state) => stateTerm(state, wordOf));
  return termsOf(query).filter((term) => !states.includes(term)).join(" ");
}

/** Renders one button for each state in `counts`. */
export function StateButtons(
  { counts, query, setQuery, wordOf = stateWord }: {
    counts: Partial<Record<MachineState, number>>;
    query: string;
    setQuery(query: string): void;
    wordOf?: StateWords;
  },
) {
  const [terms, others] = [termsOf(query), withoutStates(query, wordOf)];
  const states = STATES_BY_SEVERITY.filter((state) => state in counts)
    .map((state) => [stateTerm(state, wordOf), state] as const);
  return (
    <div className="row states" role="group" aria-label="States">
      {states.map(([term, state]) => (
        <button
          key={term}
          type="button"
          className={`button ${counts[state] === 0 ? "none" : ""}`}
          aria-pressed={terms.includes(term)}
          onClick={() => setQuery(terms.includes(term) ? others : `${term} ${others}`.trim())}
        >
          <Badge tone={state}>{wordOf(state)}</Badge>{" "}
          <span className="muted">{formatNumber(counts[state] ?? 0)}</span>
        </button>
      ))}
    </div>
  );
}
