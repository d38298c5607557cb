// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Builds a unified diff of two versions of a file. The content of private, large or binary files is
 * not shown.
 *
 * @module
 */

import { REDACTED } from "../../../lib/base/redact.ts";
import { bytesOf, type Entry, sizeOf } from "./disk.ts";
import { withoutCredentials } from "./host.ts";

const MAX_BYTES = 2 ** 20;
/** Limits the diff, whose computing time is quadratic in the number of changed lines. */
const MAX_CHANGED_LINES = 1000;

/** A setting whose name suggests a secret, up to the start of its value. */
const SECRET_SETTING =
  /((?:pass(?:word|wd|phrase)?|secret|token|masterauth|(?:api|access|secret|private)[_-]?key)["']?(?:[ \t]{0,40}[=:>]|[ \t])[ \t]{0,40})(?<!proxy_pass\s{1,41}|cgi_pass\s{1,41})\S.*/i;

type Version = Pick<Entry, "content" | "mode"> | undefined;

/** Returns a diff that gives a reason in place of the content. */
export function withholdDifference(path: string, reason: string): string {
  return `--- ${path}\n+++ ${path}\n(not shown: ${reason})\n`;
}

/**
 * Returns a unified diff, or a note in parentheses if the content must not or cannot be shown.
 *
 * @param isFromTask whether the task gave the whole new content. The sender has then checked it for
 * secrets. Any other line may have a secret that the sender does not know, so unchanged lines are
 * left out and the values of settings such as `password` are redacted.
 */
export async function describeDifference(
  path: string,
  before: Version,
  after: Version,
  isFromTask = false,
): Promise<string> {
  const head = `--- ${before ? path : "/dev/null"}\n+++ ${after ? path : "/dev/null"}\n`;
  const withheld = (reason: string) => `${head}(not shown: ${reason})\n`;
  const versions = [before, after].filter((version) => version !== undefined);
  // A private file may contain secrets that the sender does not know and therefore cannot mask.
  if (versions.some(({ mode }) => (mode & 0o004) === 0)) {
    return withheld("the file is not world-readable");
  }
  if (versions.some(({ content }) => sizeOf(content) > MAX_BYTES)) {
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
          hunk.lines.map(shown).join("\n")
        }\n`
      ).join(""),
    );
}
