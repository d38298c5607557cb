// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * What is said about a resource, and its text.
 *
 * @module
 */

import type { Ref } from "../../cosi/resource.ts";
import type { ControllerWaitSpec } from "../../proto/gen/batuta/engine_pb.ts";

/** One statement about a resource, with what it rests on below it. */
export interface Explanation {
  readonly text: string;
  readonly because: readonly Explanation[];
  /** Whether there is nothing to explain: it exists and nothing waits for it. */
  readonly isAtRest?: boolean;
  /** The resource that it is about, where that is another than above. */
  readonly ref?: Ref;
  readonly wait?: ControllerWaitSpec;
  /** It says less than the reason of a wait above it. */
  readonly isVague?: boolean;
  /** Something went wrong here, and does not only wait for others. */
  readonly isFault?: boolean;
}

/** The end of a branch, and the way there from the top, which includes it. */
export interface Cause {
  readonly end: Explanation;
  readonly path: readonly Explanation[];
}

/** Whether something went wrong, and does not only wait for others. */
export function isFaultyWait({ state, reason }: ControllerWaitSpec): boolean {
  // Errors say what cannot be done; everything else waits for somebody, as does who dials a
  // peer that is not up yet.
  return state === "failing" || state === "stopped" ||
    /(?:^|: |; )Cannot (?!dial )|needs a person/.test(reason);
}

/** Faults before what waits; what is repeated in a longer reason, which says more, is left out. */
export function causesOf(explanation: Explanation): Cause[] {
  const causes: Cause[] = [];
  const visit = (end: Explanation, path: readonly Explanation[]): void => {
    if (end.isVague && path.some(({ wait }) => wait !== undefined)) return;
    const before = causes.length;
    if (end.isFault || end.because.length === 0 && !end.isAtRest) causes.push({ end, path });
    for (const reason of end.because) visit(reason, [...path, reason]);
    // What it lacks may explain nothing; it waits all the same.
    if (end.wait !== undefined && causes.length === before) causes.push({ end, path });
  };
  visit(explanation, [explanation]);
  const byItem = Map.groupBy(causes, ({ end }) => end.wait?.itemId);
  // The reason of a fault is passed up to other items; two machines that wait are two causes.
  const faults = causes.filter(({ end }) => end.isFault).slice(0, 100);
  const isRepeated = ({ wait }: Explanation): boolean =>
    wait !== undefined &&
    [...byItem.get(wait.itemId) ?? [], ...faults].some(({ end }) =>
      end.wait?.reason !== wait.reason && end.wait?.reason.includes(wait.reason)
    );
  return causes.filter(({ end }) => !isRepeated(end))
    .sort((a, b) => Number(b.end.isFault ?? false) - Number(a.end.isFault ?? false));
}

/** The text of an explanation: a tree, then the ends of its branches, with what went wrong first. */
export function renderExplanation(explanation: Explanation): string {
  const linesOf = ({ text, because }: Explanation, depth: number): string[] => [
    `${"  ".repeat(depth)}${text}`,
    ...because.flatMap((reason) => linesOf(reason, depth + 1)),
  ];
  const tree = linesOf(explanation, 0).join("\n");
  const ends = new Set(causesOf(explanation).map(({ end }) => `  ${end.text}`));
  if (ends.size === 0) return `${tree}\nNothing waits for anything.\n`;
  return `${tree}\nIn the way:\n${[...ends].join("\n")}\n`;
}
