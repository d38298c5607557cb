// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findRiskHold } from "../risk_decision.ts";
import { findPinnedImageRisks } from "./pinned_image.ts";

Deno.test("an installer of another version holds an installation", () => {
  const acceptance = { cluster: "c", acknowledged: [] };
  const judge = (tag: string) => {
    const risks = findPinnedImageRisks(`r.example:5000/i:${tag}`, "1.13.9");
    return [risks.length, findRiskHold(risks, acceptance)?.code];
  };
  deepStrictEqual(judge("v1.12.4"), [1, "InstallImagePinned"]);
  for (const tag of ["v1.13.9", "v1.13.9-board", "latest"]) {
    deepStrictEqual(judge(tag), [0, undefined]);
  }
});
