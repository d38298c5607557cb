// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findReasonTests } from "./check_reasons.ts";

Deno.test("a controller may store and relay a reason code, but not test it", () => {
  const cases = [
    ["controllers/a.ts", "const last = reasonCode === RolloutStopped.code;", 1],
    ["controllers/a.ts", "return WAITS.includes(slots?.spec.reasonCode);", 1],
    ["controllers/a.ts", "return Failed.code !== spec.heldByCode;", 1],
    ["controllers/a.ts", "return Object.hasOwn(RiskReason, spec.reasonCode);", 1],
    ["controllers/a.ts", 'return storedReason(code, "").severity !== "progress";', 1],
    ["controllers/a.ts", "const { severity } = storedReason(code, text);", 1],
    ["controllers/a.ts", "return spec.code !== GitSourceReason.GitCommitInvalid.code;", 1],
    ["controllers/a.ts", "return storedReason(spec.reasonCode, spec.reason);", 0],
    ["server/view/a.ts", "return reasonCode === RolloutStopped.code;", 0],
  ] as const;
  for (const [file, text, count] of cases) {
    deepStrictEqual(findReasonTests(new Map([[file, text]])).length, count, text);
  }
});
