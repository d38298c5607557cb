// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Finds non-standard words in file names, identifiers, comments, messages and documentation.
 *
 * The standard terms are in `docs/start/concepts.md`. Only words that have no ordinary use in
 * this project are listed here.
 *
 * @module
 */

import { type Finding, isGenerated } from "./tree.ts";

/** Patterns over lower-case words, with the term to use instead. */
const REJECTED: readonly (readonly [words: string, use: string])[] = [
  ["deeds?", "action, effect or audit event"],
  ["standings?", "state or phase"],
  ["wish(?:es|ed)?", "desired or requested"],
  ["shelf|shelves", "backup location"],
  ["(?:is|was|are|not) well(?! formed| known)|unwell|ill(?! formed)", "healthy or unhealthy"],
  ["convalescence|relapse|patience", "grace period or timeout"],
  ["mend(?:s|ed|ing)?", "fix"],
  ["hold ?ups?|obstacles?", "blocker or latency"],
  ["newcomers?", "unverified machine"],
  ["strangers?", "unauthenticated client"],
  ["knock(?:s|ed|ing)?", "join request"],
  ["chores?|errands?", "task, work queue or context"],
  ["sightings?", "informer cache"],
  ["scenes?", "preview context"],
  ["fates?", "field policy"],
  ["news", "event or update"],
  ["calm|rush|crowds?", "idle, burst or reconnect storm"],
  ["way back", "rollback, revert or rejoin"],
  ["on trial", "try mode"],
  ["closed networks?", "air-gapped"],
  ["look again", "requeue or poll"],
];

/** Stored or published names that contain such a word and cannot change. */
const PUBLISHED_NAMES = new RegExp(
  [
    "MachineUpgradeSpec_Standing|enum Standing|^ *Standing ",
    "schematic[-_]wish",
    "stranger_?refusal",
    "enhance_?your_?calm", // RFC 9113
    '["`]unwell["`]', // an annotation value
    '["`{]fate\\b|\\bfate:', // a metric label
  ].join("|"),
  "gi",
);

/** Proto fields and messages. They are accepted as whole identifiers, but not as words of a sentence. */
const PUBLISHED_FIELDS = /\b(?:standing|[oO]bstacles?|ObstacleSchema|ill|wasWell|was_well)\b/g;

/** In the Keeper's API, "errand" is the published name of an ad-hoc command. */
const KEEPER_FILES = new RegExp(
  [
    "^(?:soulstack/keeper|cli/soulctl|ui/keeper|tests/(?:ui/)?keeper|docs/soul-stack)/",
    "^docs/(?:generated/keeper-|reference/cli\\.md$)",
    "^scripts/check_layers\\.ts$",
  ].join("|"),
);

/** Whether a line of code has a comment, or a string with a space. */
function hasProse(line: string): boolean {
  return /^\s*\/?\*|\/\/ /.test(line) ||
    (line.match(/"[^"]*"|`[^`]*`/g) ?? []).some((text) => text.includes(" "));
}

/** Files that name the words on purpose, or whose names are fixed by the wire or the database. */
const EXEMPT_FILES =
  /^scripts\/(?:tidy_terms(?:_test)?\.ts|released_interface\.txt)$|\.sql$|^deno\.lock$/;

const PATTERNS = REJECTED.map(([words, use]) => [new RegExp(`\\b(?:${words})\\b`), use] as const);
const ANY_PATTERN = new RegExp(`\\b(?:${REJECTED.map(([words]) => words).join("|")})\\b`);

/** Splits `camelCase`, `snake_case` and `kebab-case` into lower-case words. */
function toWords(text: string, file: string): string {
  const words = text.replace(PUBLISHED_NAMES, "").replace(/([a-z])([A-Z])/g, "$1 $2")
    .replace(/[_-]/g, " ").toLowerCase();
  return KEEPER_FILES.test(file) ? words.replace(/\berrands?\b/g, "") : words;
}

function withoutFields(line: string, file: string): string {
  const strip = (code: string): string => code.replace(PUBLISHED_FIELDS, "");
  if (!file.endsWith(".md") && !hasProse(line)) return strip(line);
  return line.replace(/`[\w.]+`|\$\{[^}]*\}|\.\w+|"\w+"|\b\w+:/g, strip);
}

function describeTerm(words: string): string | undefined {
  if (!ANY_PATTERN.test(words)) return undefined;
  for (const [pattern, use] of PATTERNS) {
    const found = pattern.exec(words)?.[0];
    if (found !== undefined) return `"${found}" is not a standard term: use ${use}`;
  }
}

/** Reports the first rejected word of each file name and each line. */
export function findNonStandardTerms(sources: ReadonlyMap<string, string>): Finding[] {
  const findings: Finding[] = [];
  for (const [file, text] of sources) {
    if (EXEMPT_FILES.test(file) || isGenerated(file)) continue;
    const inName = describeTerm(toWords(file, file));
    if (inName !== undefined) findings.push({ file, message: `file name: ${inName}` });
    text.split("\n").forEach((line, index) => {
      const message = describeTerm(toWords(withoutFields(line, file), file));
      if (message !== undefined) findings.push({ file, line: index + 1, message });
    });
  }
  return findings;
}
