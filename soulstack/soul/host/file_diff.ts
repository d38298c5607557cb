// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds a unified diff of two versions of a file. The content of private, large or binary files is
 * not shown, nor are the lines that may have the secret of an earlier run.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import { shortNameOf } from "../../destiny/modules/ansible_actions.ts";
import { bytesOf, sizeOf } from "./disk.ts";
import { type Host, withoutCredentials } from "./host.ts";
import {
  type Change,
  classifyLines,
  type LineTest,
  MAX_DIFF_BYTES,
  type Origin,
} from "./public_lines.ts";

/** Limits the diff, whose computing time is quadratic in the number of changed lines. */
const MAX_CHANGED_LINES = 1000;

/** A setting whose name suggests a secret, up to the start of its value. */
const SECRET_SETTING =
  /((?:pass(?:word|wd|phrase)?|secret|token|masterauth|(?:api|access|secret|private)[_-]?key)["']?(?:[ \t]{0,40}[=:>]|[ \t])[ \t]{0,40})(?<!proxy_pass\s{1,41}|cgi_pass\s{1,41})\S.*/i;

/** Returns a diff that gives a reason in place of the content. */
export function withholdDifference(path: string, reason: string): string {
  return `--- ${path}\n+++ ${path}\n(not shown: ${reason})\n`;
}

/** Replaces each run of lines that may not be shown with one line that counts them. */
function withoutPrivateLines(lines: readonly string[], isPublic: LineTest): string[] {
  const isShown = (line: string) => line.startsWith("\\") || isPublic(line.slice(1));
  let count = 0;
  return lines.flatMap((line, index) => {
    if (isShown(line)) return line;
    const next = lines[index + 1];
    count++;
    if (next !== undefined && next[0] === line[0] && !isShown(next)) return [];
    const what = count === 1 ? "1 line" : `${count} lines`;
    count = 0;
    return `${line[0]}(not shown: ${what} that an earlier run may have written)`;
  });
}

/** Returns how an Ansible module with these parameters makes the new lines of its file. */
export function originOfModule(module: string, params: readonly string[]): Origin {
  const substitutes = shortNameOf(module) === "replace" || params.includes("backrefs");
  return { kind: substitutes ? "substitution" : "edit" };
}

/** Returns the diff of a change that Ansible has made or checked, and records its lines. */
export async function describeEdit(host: Host, change: Change): Promise<string> {
  const { isPublic, record } = await classifyLines(host, change);
  await record();
  return await describeDifference(change, isPublic);
}

/**
 * Returns a unified diff, or a note in parentheses if the content must not or cannot be shown.
 *
 * A line that the task does not give may have a password that a person has typed. So unchanged lines
 * are left out unless the task gives the whole file, and settings such as `password` are redacted.
 */
export async function describeDifference(
  { path, before, after, origin }: Change,
  isPublic: LineTest,
): Promise<string> {
  const isFromTask = origin.kind === "task";
  const head = `--- ${before ? path : "/dev/null"}\n+++ ${after ? path : "/dev/null"}\n`;
  const withheld = (reason: string) => `${head}(not shown: ${reason})\n`;
  const versions = [before, after].filter((version) => version !== undefined);
  // A private file may contain secrets that the sender does not know and therefore cannot mask.
  if (versions.some(({ mode }) => (mode & 0o004) === 0)) {
    return withheld("the file is not world-readable");
  }
  if (versions.some(({ content }) => sizeOf(content) > MAX_DIFF_BYTES)) {
    return withheld("larger than 1 MiB");
  }
  const decoder = new TextDecoder("utf-8", { ignoreBOM: true });
  const [from = "", to = ""] = [before, after].map((version) =>
    version && decoder.decode(bytesOf(version.content))
  );
  if (from.includes("\0") || to.includes("\0")) return withheld("not text");
  if (`${from}${to}`.includes("PRIVATE KEY-----")) return withheld("it has a private key");
  const shown = (line: string) =>
    isFromTask && !line.startsWith("-") ? line : line.replace(SECRET_SETTING, `$1${REDACTED}`);
  const { structuredPatch } = await import("diff");
  const patch = structuredPatch("", "", from, to, "", "", {
    context: isFromTask ? 3 : 0,
    maxEditLength: MAX_CHANGED_LINES,
  });
  if (patch === undefined) return withheld(`more than ${MAX_CHANGED_LINES} lines differ`);
  const range = (start: number, count: number) => `${count === 0 ? start - 1 : start},${count}`;
  return head +
    withoutCredentials(
      patch.hunks.map((hunk) =>
        `@@ -${range(hunk.oldStart, hunk.oldLines)} +${range(hunk.newStart, hunk.newLines)} @@\n${
          withoutPrivateLines(hunk.lines, isPublic).map(shown).join("\n")
        }\n`
      ).join(""),
    );
}
