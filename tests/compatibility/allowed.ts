// SPDX-License-Identifier: AGPL-3.0-or-later

/** Lists the ways in which a command may differ from the previous release. @module */

import { compareResults, type Difference, type Result, type Tolerance } from "./compare.ts";

/** A deliberate change that a script of the previous release can notice. */
export interface IntendedDifference {
  readonly command: RegExp;
  readonly path: RegExp;
  /** A quotation from docs/install/upgrade-batuta.md. */
  readonly note: string;
}

/** Empty this list after each release. */
export const INTENDED_DIFFERENCES: readonly IntendedDifference[] = [];

/** The manual tells scripts not to match these, because their wording changes. */
const SENTENCES = [
  /\.(message|text|title|summary|headline|label|nextStep|notes\[\])$/,
  /(^|\.faults\[\]|\.obstacle|\.problems\[\])\.reason$/,
  /\.(command|commands\[\])$/,
];

/** These follow from the clock, or from the ports and keys of a server. */
const VARIABLE_VALUES = [
  /\.(created|updated|joined|time|since|until|openUntil|(time|since|started)Ms)$/,
  /\.(change|number|metadata\.version)$/,
  // This sentence contains the end of a pause.
  /^\.maintenance\.reason$/,
  // These contain the ID of a rollout.
  /\.(rollouts\[\]|operation\.target|remedies\[\]\.args\[\])$/,
  /(\.factory|\.diff|\.labels\.omni\.sidero\.dev\/address)$/,
];

/** Logs, and the controllers behind a resource. Neither their number nor their values are stable. */
const INTERNAL_LISTS = /\.(log|evidence|chain|finalizers)\[\]/;

/** A newer server may find more, and offer more. */
const GROWING_LISTS = /\.(findings|problems|actions|commands|remedies)\[\]$/;

function anyOf(...patterns: readonly RegExp[]): RegExp {
  return new RegExp(patterns.map(({ source }) => source).join("|"));
}

function toleranceOf(command: string): Tolerance {
  const isNamedByTime = /^ctl (events|backup list)/.test(command);
  const isNamedByFolder = /^soulctl journal/.test(command);
  const isConcurrent = /^(ctl events|soulctl)/.test(command);
  return {
    values: anyOf(
      ...SENTENCES,
      ...VARIABLE_VALUES,
      INTERNAL_LISTS,
      ...isNamedByTime ? [/^\.\[\]\.(id|name|size\w*)$/] : [],
      ...isNamedByFolder ? [/^\.items\[\]\.id$/] : [],
    ),
    lists: anyOf(INTERNAL_LISTS, GROWING_LISTS, ...isConcurrent ? [/^\.\[\]$/] : []),
  };
}

/** Returns the differences of one command that neither chance nor an upgrade note explains. */
export function findBreaks(before: Result, after: Result): Difference[] {
  const intended = INTENDED_DIFFERENCES.filter(({ command }) => command.test(before.command));
  return compareResults(before, after, toleranceOf(before.command))
    .filter((difference) => !intended.some(({ path }) => path.test(difference.path)));
}
