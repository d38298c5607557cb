// SPDX-License-Identifier: AGPL-3.0-or-later

/** Selects the lines of a component's log that explain its failure, and makes them safe to show. @module */

import { stripVTControlCharacters } from "node:util";
import { INVISIBLE } from "../../../lib/base/control_characters.ts";
import { REDACTED } from "../../../lib/base/redact.ts";

/** A few lines of a log, and the error in them. */
export interface Excerpt {
  readonly log: string[];
  readonly errorLine: string;
}

const SHOWN_LINES = 12;
const LINES_AFTER_ERROR = 2;
const MAX_LINE_LENGTH = 500;
const MAX_ERROR_LENGTH = 240;
/** containerd splits longer lines. */
const MAX_INPUT_LENGTH = 16_384;

/** The time, stream and tag before each line of a container's log file. */
const CRI_PREFIX = /^\d{4}-\S+ std(?:out|err) [FP] ?/;
const KLOG_PREFIX = /^[IWEF]\d{4} [\d:.]+ +\d+ \S+\] /;
/** The last words of Go's flag parsers, klog, zap, logrus, a panic and a failed exec. */
const FATAL =
  /^(?:Error: |flag provided but not defined|invalid (?:boolean )?value |panic: |exec |F\d{4} |containerd: )|"command failed"|"level":"(?:fatal|panic)"|level=fatal/;
const ERROR = /^Error running |^E\d{4} |"err":"|"level":"error"|level=error|\bERROR\b/;

const SECRET_NAME = String
  .raw`(?:password|passwd|passphrase|secret|token|api[-_]?key|access[-_]?key)`;
/** Credentials that a line itself identifies, as pairs of a pattern and its replacement. */
const CREDENTIALS: readonly (readonly [RegExp, string])[] = [
  [/(:\/\/)[^\s/@]{1,256}@/g, `$1${REDACTED}@`],
  [/\b(Bearer |Basic )[\w.~+/=-]{16,}/g, `$1${REDACTED}`],
  [new RegExp(String.raw`(${SECRET_NAME}(?:=|\\?": ?)\\?"?)[^\s"\\,&]+`, "gi"), `$1${REDACTED}`],
  [
    new RegExp(
      String.raw`(invalid (?:argument|value) ).{1,512}?( for \S{0,80}${SECRET_NAME})`,
      "gi",
    ),
    `$1${REDACTED}$2`,
  ],
];

/**
 * Makes the excerpt. The error is the last fatal line of a component that has exited, or else the
 * last line at the error level.
 *
 * @param mask Removes known secrets. It runs before a line is shortened.
 */
export function excerptOf(
  raw: readonly string[],
  { hasExited, mask }: { readonly hasExited: boolean; readonly mask: (line: string) => string },
): Excerpt {
  const lines = raw.filter(({ length }) => length <= MAX_INPUT_LENGTH)
    .map((line) => printable(line.replace(CRI_PREFIX, ""))).filter((line) => line.trim() !== "");
  const at = (hasExited ? [FATAL, ERROR, /./] : [ERROR])
    .map((pattern) => lines.findLastIndex((line) => pattern.test(line))).find((each) => each >= 0);
  const end = at === undefined ? lines.length : at + 1 + LINES_AFTER_ERROR;
  const safe = (line: string, length: number): string =>
    shorten(CREDENTIALS.reduce((text, pair) => text.replace(...pair), mask(line)), length);
  return {
    log: lines.slice(0, end).slice(-SHOWN_LINES).map((line) => safe(line, MAX_LINE_LENGTH)),
    errorLine: safe(printable(messageOf(lines[at ?? -1] ?? "")).trim(), MAX_ERROR_LENGTH),
  };
}

function printable(line: string): string {
  return stripVTControlCharacters(line).replaceAll(/[\t\n]/g, " ").replace(INVISIBLE, "").trimEnd();
}

/** Keeps both ends, because the cause of a wrapped error comes last. */
function shorten(line: string, length: number): string {
  if (line.length <= length) return line;
  const head = Math.floor(length / 3);
  return `${line.slice(0, head)}…${line.slice(head + 1 - length)}`.toWellFormed();
}

/** A line without its time, level and source position. */
function messageOf(line: string): string {
  const { msg, err, error = err } = parseJson(line) as Record<string, unknown> | null ?? {};
  if (typeof msg === "string") return typeof error === "string" ? `${msg}: ${error}` : msg;
  const failure = parseJson(/ controller failed (\{.*)/.exec(line)?.[1] ?? "") as {
    error?: unknown;
  } | undefined;
  if (typeof failure?.error === "string") return failure.error;
  const text = line.replace(KLOG_PREFIX, "")
    .replace(/^Error(?: running .{1,200}?, going to restart[^:]*)?: /, "");
  const cause = parseJson(text.replace(/^"command failed" err=/, ""));
  return typeof cause === "string" ? cause : text;
}

function parseJson(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    return undefined;
  }
}
