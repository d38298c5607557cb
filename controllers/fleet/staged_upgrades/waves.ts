// SPDX-License-Identifier: AGPL-3.0-or-later

/** Divides the clusters of a staged upgrade into the canary and the waves after it. @module */

import { CodedError } from "../../../lib/base/errors.ts";
import { labelsMatch } from "../../../lib/cosi/state/label_query.ts";
import { parseSelector } from "../../../lib/cosi/state/label_selector.ts";
import type { StagedUpgradeSettings } from "../../../proto/gen/batuta/staged_upgrade_pb.ts";

/** A selected cluster. */
export interface Candidate {
  readonly name: string;
  readonly labels: Readonly<Record<string, string>>;
  readonly needsUpgrade: boolean;
  /** The number of its machines. */
  readonly size?: number | undefined;
  /** Its upgrade could start now. */
  readonly isAvailable: boolean;
  /** A staged change would change none of its machines, so it can prove nothing. */
  readonly isUnaffected?: boolean;
  /** It gets a staged change at once. */
  readonly isRepair?: boolean;
}

/** A wave and its clusters. */
export interface Wave {
  readonly name: string;
  readonly members: readonly Candidate[];
}

/** The error for settings that cannot be planned. */
export function invalid(problem: string): CodedError {
  return new CodedError("invalidArgument", `Cannot plan the staged upgrade: ${problem}`);
}

function matcherOf(wave: string, selected: readonly Candidate[]): (each: Candidate) => boolean {
  const query = [parseSelector(wave)];
  const matches = ({ labels }: Candidate) => labelsMatch(query, labels);
  // With a misspelled label, the clusters that were meant would be upgraded in the last wave.
  if (selected.some(matches)) return matches;
  throw invalid(
    `the wave "${wave}" matches none of the selected clusters; a wave is a label selector or a ` +
      'percentage such as "25%"',
  );
}

/** A cluster without machines would test nothing. */
function sizeOf({ size }: Candidate): number {
  return size || Number.MAX_SAFE_INTEGER;
}

function divide(
  waves: readonly string[],
  selected: readonly Candidate[],
  first?: Candidate,
): Wave[] {
  const all = selected.filter(({ needsUpgrade }) => needsUpgrade)
    .sort((a, b) => sizeOf(a) - sizeOf(b));
  const left = new Set(all.filter((each) => each !== first));
  let reached = 0;
  const membersOf = (wave: string): Candidate[] => {
    if (!wave.endsWith("%")) return [...left].filter(matcherOf(wave, selected));
    const percent = /^\d+(?:\.\d+)?\s*%$/.test(wave) ? parseFloat(wave) : NaN;
    if (!(percent > reached && percent <= 100)) {
      throw invalid(
        `percentages are cumulative, so "${wave}" must be above ${reached}% and at most 100%`,
      );
    }
    reached = percent;
    const missing = Math.ceil(all.length * percent / 100) - (all.length - left.size);
    return [...left].slice(0, Math.max(missing, 0));
  };
  const named = waves.map((name) => {
    const members = membersOf(name);
    for (const member of members) left.delete(member);
    return { name, members };
  });
  return [...named, { name: "remaining", members: [...left] }]
    .filter(({ members }) => members.length > 0);
}

/** The waves that have clusters, the canary first. Each cluster is in the first wave that takes it, the smaller ones first. */
export function assignWaves(
  { waves, canary }: Pick<StagedUpgradeSettings, "waves" | "canary">,
  selected: readonly Candidate[],
): Wave[] {
  const repairs = selected.filter(({ isRepair, needsUpgrade }) => isRepair && needsUpgrade);
  if (repairs.length > 0) {
    const others = selected.map((each) => each.isRepair ? { ...each, needsUpgrade: false } : each);
    return [{ name: "canary", members: repairs }, ...divide(waves, others)];
  }
  const all = divide(waves, selected).map(({ members }) => members);
  const earliest = all.map((members) => members.filter(({ isUnaffected }) => !isUnaffected))
    .find(({ length }) => length > 0) ?? all[0] ?? [];
  // A pause or an outage of the smallest cluster must not make a larger one the canary.
  const smallest = earliest.filter((each) => sizeOf(each) === sizeOf(earliest[0] ?? each));
  const first = canary === ""
    ? smallest.find(({ isAvailable }) => isAvailable) ?? smallest[0]
    : selected.find(({ name, needsUpgrade }) => name === canary && needsUpgrade);
  if (first?.isUnaffected && earliest.some(({ isUnaffected }) => !isUnaffected)) {
    throw invalid(
      `the change affects no machine of the canary "${canary}", so it would test nothing`,
    );
  }
  if (first !== undefined) {
    return [{ name: "canary", members: [first] }, ...divide(waves, selected, first)];
  }
  if (canary === "" || earliest.length === 0) return [];
  throw invalid(
    `the canary "${canary}" is not one of the selected clusters that need this upgrade`,
  );
}
