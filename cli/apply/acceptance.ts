// SPDX-License-Identifier: AGPL-3.0-or-later

/** Reads `--accept-risk`, which takes the IDs of findings and reason codes. @module */

import { findReason } from "../../resources/reasons/catalogue.ts";
import { parseFindingIds } from "../check/acceptance.ts";
import { usageError } from "../usage.ts";
import { CheckReason } from "../../resources/reasons/check.ts";
import { RiskReason } from "../../resources/reasons/risk.ts";

/** What a user has reviewed. */
export interface Accepted {
  readonly ids: ReadonlySet<string>;
  readonly codes: ReadonlySet<string>;
}

const CODES = [...Object.keys(RiskReason), ...Object.keys(CheckReason)];

/** An empty value is allowed, as from an unset variable. */
export function parseAccepted(values: readonly string[] = []): Accepted {
  const words = values.flatMap((value) => value.split(/[\s,]+/)).filter(Boolean);
  const { ids = [], names = [] } = Object.groupBy(
    words,
    (word) => /^check-/i.test(word) ? "ids" : "names",
  );
  const codes = names.map((name) => {
    const code = CODES.find((each) => each.toLowerCase() === name.toLowerCase());
    if (code !== undefined) return code;
    throw usageError(
      `--accept-risk: ${JSON.stringify(name)} is ${
        findReason(name) ? "no risk that can be accepted" : "unknown"
      }; pass the ID of a finding, or the code of a risk such as ChangeUntested`,
    );
  });
  return { ids: parseFindingIds(ids), codes: new Set(codes) };
}
