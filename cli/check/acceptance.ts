// SPDX-License-Identifier: AGPL-3.0-or-later

/** Gives the findings that fail a check their IDs, and accepts those that a user has reviewed. @module */

import { createHash } from "node:crypto";
import { RISK_HASH_LENGTH } from "../../resources/risk/risk.ts";
import { usageError } from "../usage.ts";
import { failsCheck, type Finding, lineOf, type SectionLine } from "./report.ts";

const ID = new RegExp(`^check-[0-9a-f]{${RISK_HASH_LENGTH}}$`);

/** Reads the values of `--accept-risk`. An empty one is allowed, as from an unset variable. */
export function parseFindingIds(words: readonly string[]): ReadonlySet<string> {
  const ids = words.flatMap((word) => word.toLowerCase().split(/[\s,]+/)).filter(Boolean);
  const invalid = ids.find((id) => !ID.test(id));
  if (invalid === undefined) return new Set(ids);
  throw usageError(
    `${JSON.stringify(invalid)} is not the ID of a finding, such as "check-3fa94c1b0e"; ` +
      "the report shows the IDs",
  );
}

/** The message is masked already, so the ID neither depends on a secret nor tells of one. */
function idOf({ code, message, nodes }: SectionLine): string {
  const hash = createHash("sha256").update(JSON.stringify([code, message, nodes.toSorted()]));
  return `check-${hash.digest("hex").slice(0, RISK_HASH_LENGTH)}`;
}

/** An accepted finding becomes a warning. An ID that matches no finding gets a line of its own. */
export function acceptFindings(
  lines: readonly SectionLine[],
  accepted: ReadonlySet<string>,
): Finding[] {
  const findings = lines.map((line): Finding => {
    const id = failsCheck(line) ? idOf(line) : "";
    return accepted.has(id)
      ? { ...line, id, accepted: true, status: "warning" }
      : { ...line, id, accepted: false };
  });
  const unused = [...accepted.difference(new Set(findings.map(({ id }) => id)))].map((id) =>
    lineOf("info", { code: "UnusedAcceptance", message: `no finding has the accepted ID ${id}` })
  );
  return [
    ...findings,
    ...unused.map((line): Finding => ({ section: "change", ...line, id: "", accepted: false })),
  ];
}
