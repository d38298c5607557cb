// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What is said about a resource, and its text.
 *
 * @module
 */

/** One statement about a resource, with what it rests on below it. */
export interface Explanation {
  readonly text: string;
  readonly because: readonly Explanation[];
  /** Whether there is nothing to explain: it exists and nothing waits for it. */
  readonly isAtRest?: boolean;
  /** What a controller waits for, in its words. */
  readonly reason?: string;
  /** Something went wrong here, and does not only wait for others. */
  readonly isFault?: boolean;
}

/** The text of an explanation: a tree, then the ends of its branches, with what went wrong first. */
export function renderExplanation(explanation: Explanation): string {
  const lines: string[] = [];
  const ends = new Map<string, Explanation>();
  const visit = (one: Explanation, depth: number): void => {
    const { text, because, isAtRest = false, isFault = false } = one;
    lines.push(`${"  ".repeat(depth)}${text}`);
    if (isFault || because.length === 0 && !isAtRest) ends.set(text, one);
    for (const reason of because) visit(reason, depth + 1);
  };
  visit(explanation, 0);
  if (ends.size === 0) return `${lines.join("\n")}\nNothing waits for anything.\n`;
  const inTheWay = causesAmong([...ends.values()]).map(({ text }) => `  ${text}`);
  return `${lines.join("\n")}\nIn the way:\n${inTheWay.join("\n")}\n`;
}

/** Faults before what waits; what is repeated in a longer reason, which says more, is left out. */
function causesAmong(ends: readonly Explanation[]): readonly Explanation[] {
  const isRepeated = ({ reason }: Explanation): boolean =>
    reason !== undefined &&
    ends.some((other) => other.reason !== reason && other.reason?.includes(reason));
  return ends.filter((end) => !isRepeated(end))
    .toSorted((a, b) => Number(b.isFault ?? false) - Number(a.isFault ?? false));
}
