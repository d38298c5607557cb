// SPDX-License-Identifier: AGPL-3.0-or-later

import { strictEqual, throws } from "node:assert/strict";
import { tierOf } from "./test_tiers.ts";

Deno.test("tierOf() reads the file's own line, and has a default for files without one", () => {
  strictEqual(tierOf("rpc/a_test.ts", ""), "quick");
  strictEqual(tierOf("tests/api/a_test.ts", ""), "ci");
  strictEqual(tierOf("rpc/a_test.ts", "// license\n// @tier full\n"), "full");
  strictEqual(tierOf("tests/api/a_test.ts", "// license\r\n// @tier quick\r\n"), "quick");
});

Deno.test("tierOf() refuses an unknown tier, so that no file drops out of all runs", () => {
  throws(() => tierOf("a_test.ts", "// @tier slow"), /a_test.ts: unknown tier "slow"/);
});
