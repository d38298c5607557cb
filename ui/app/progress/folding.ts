// SPDX-License-Identifier: AGPL-3.0-or-later

/** Shortens the list of a rollout's machines, so that a thousand fit on a screen. @module */

interface Foldable {
  readonly phase: string;
  readonly isCanary: boolean;
}

/** Stands for the machines of one phase that are not listed. */
export interface Gap {
  readonly phase: string;
  readonly hidden: number;
}

/** A list of up to this length is never shortened. */
const SHORT_LIST = 12;
const FIRST_AT_REST = 3;
const FIRST_OTHERS = 8;
/** The button for so few machines would take as much room as they do. */
const SMALL_GAP = 2;

/**
 * Keeps the order, the canaries, the last machines that are done, and the first of every other
 * phase. `more` has the number of further machines to list, by phase.
 */
export function foldMachines<M extends Foldable>(
  machines: readonly M[],
  more: Readonly<Record<string, number>>,
): (M | Gap)[] {
  if (machines.length <= SHORT_LIST) return [...machines];
  const replaced = new Map<M, Gap | undefined>();
  const byPhase = Map.groupBy(machines.filter(({ isCanary }) => !isCanary), ({ phase }) => phase);
  for (const [phase, all] of byPhase) {
    const isAtRest = ["done", "queued", "skipped"].includes(phase);
    const shown = (isAtRest ? FIRST_AT_REST : FIRST_OTHERS) + (more[phase] ?? 0);
    const hidden = phase === "done" ? all.slice(0, -shown) : all.slice(shown);
    if (hidden.length <= SMALL_GAP) continue;
    hidden.forEach((one, at) =>
      replaced.set(one, at === 0 ? { phase, hidden: hidden.length } : undefined)
    );
  }
  return machines.flatMap<M | Gap>((one) => replaced.has(one) ? replaced.get(one) ?? [] : one);
}
