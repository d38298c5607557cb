// SPDX-License-Identifier: AGPL-3.0-or-later

/** The cells that the controllers do not pass yet. Delete this file when the list is empty. @module */

import { ok } from "node:assert/strict";

const EXPECTED_FAILURES: readonly string[] = [];

/** Declares a test. A listed one must fail, unless `BATUTA_ALL_CELLS` is set. */
export function cellTest(name: string, run: () => Promise<void>): void {
  if (!EXPECTED_FAILURES.includes(name) || Deno.env.has("BATUTA_ALL_CELLS")) {
    return Deno.test(name, run);
  }
  Deno.test(`${name} (expected to fail)`, async () => {
    const hasFailed = await run().then(() => false, () => true);
    ok(hasFailed, "The cell passes: remove it from expected_failures.ts");
  });
}
