// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Fails if a documented name or a stored field of the last release is gone. `--update` records this
 * checkout as the last release, and `--exact` fails unless that has been done.
 *
 * @module
 */

import { join } from "node:path";
import { listInterface } from "./released_interface.ts";
import { reportFindings, ROOT } from "./tree.ts";

const FILE = "scripts/released_interface.txt";

/** Writes the facts that differ only in their last word on one line, after a tab. */
export function formatFacts(facts: readonly string[]): string {
  const groups = Map.groupBy([...new Set(facts)].sort(), (fact) => fact.replace(/ \S+$/, ""));
  return [...groups].map(([subject, members]) =>
    `${subject}\t${members.map((fact) => fact.slice(subject.length + 1)).join(" ")}\n`
  ).join("");
}

/** The facts of a release that the current interface lacks. */
export function findRemoved(released: string, current: readonly string[]): string[] {
  const kept = new Set(current);
  return released.split(/\r?\n/).flatMap((line) => {
    const [subject, words] = line.split("\t");
    return words?.split(" ").map((word) => `${subject} ${word}`) ?? [];
  }).filter((fact) => !kept.has(fact));
}

if (import.meta.main) {
  const current = await listInterface();
  const released = await Deno.readTextFile(join(ROOT, FILE));
  const removed = findRemoved(released, current);
  if (removed.length === 0 && Deno.args.includes("--exact") && released !== formatFacts(current)) {
    const message =
      'lacks a part of this release: run "deno run -A scripts/check_released.ts --update"';
    Deno.exit(reportFindings("released", [{ file: FILE, message }]));
  }
  if (removed.length === 0 && Deno.args.includes("--update")) {
    await Deno.writeTextFile(join(ROOT, FILE), formatFacts(current));
  }
  const advice =
    "is released, and was removed or changed: keep it, or write an upgrade step and delete it here";
  Deno.exit(
    reportFindings(
      "released",
      removed.map((fact) => ({ file: FILE, message: `"${fact}" ${advice}` })),
    ),
  );
}
