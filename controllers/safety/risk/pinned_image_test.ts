// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findRiskHold } from "../risk_decision.ts";
import { findPinnedImageRisks } from "./pinned_image.ts";

Deno.test("an installer of another version holds an installation only with the new defaults", () => {
  const acceptance = { cluster: "c", acknowledged: [], requiresAcknowledgement: true };
  const judge = (tag: string, isStrict: boolean) => {
    const risks = findPinnedImageRisks({ image: `r.example:5000/i:${tag}`, isStrict }, "1.13.9");
    return [risks.length, findRiskHold(risks, acceptance)?.code];
  };
  deepStrictEqual(judge("v1.12.4", true), [1, "InstallImagePinned"]);
  deepStrictEqual(judge("v1.12.4", false), [1, undefined]);
  for (const tag of ["v1.13.9", "v1.13.9-board", "latest"]) {
    deepStrictEqual(judge(tag, true), [0, undefined]);
  }
});
