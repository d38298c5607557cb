// SPDX-License-Identifier: AGPL-3.0-or-later

import { deepStrictEqual } from "node:assert/strict";
import { findHoldEvaluations } from "./check_holds.ts";

function linesOf(file: string, code: string): unknown[] {
  return findHoldEvaluations(new Map([[file, `// maintenance.pause\n${code}`]])).map(({ line }) =>
    line
  );
}

Deno.test("a second evaluation of a hold is refused", () => {
  const evaluations = [
    "if (maintenance?.spec.pause) return;",
    "const { pause } = holds.maintenance ?? {};",
    "pause?.except.includes(id)",
    "spec.windows.some(isOpen)",
    "import { ANNOTATION_CLUSTER_LOCKED as LOCKED }",
    "ANNOTATION_MACHINE_LOCKED in annotations",
    "every(StagedStop)",
  ];
  for (const code of evaluations) {
    deepStrictEqual(linesOf("controllers/rollout/a.ts", code), [2], code);
    deepStrictEqual(linesOf("server/view/a.ts", code), [2], code);
    deepStrictEqual(linesOf("controllers/rollout/a_test.ts", code), [], code);
  }
});

Deno.test("writers of a hold, and other meanings of its words, are accepted", () => {
  deepStrictEqual(linesOf("server/restore/a.ts", "stored.spec.pause"), []);
  deepStrictEqual(linesOf("server/view/a.ts", "await context.pause();"), []);
  deepStrictEqual(linesOf("server/view/a.ts", "const { after, pause } = context;"), []);
});
