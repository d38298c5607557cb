// SPDX-License-Identifier: AGPL-3.0-or-later

import assert from "node:assert/strict";
import { traceRequirements } from "./soul_requirements.ts";

Deno.test("traceRequirements() finds a requirement without a test, and an unknown requirement number", () => {
  const ids = Array.from({ length: 72 }, (_, index) => `S${index + 2}`).join(" ");
  const faults = traceRequirements(
    new Map([["a_test.ts", `// S1: later\ntest("${ids}: all")`]]),
  );
  assert.match(faults.join("\n"), /^a_test.ts names S73.*\nS1 has no test.*$/);
});
