// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/**
 * Repeats the comparison with other versions of Ansible. `BATUTA_TEST_ANSIBLES` lists environments
 * with Python and ansible-core, separated by colons.
 *
 * @module
 */

import { existsSync } from "node:fs";
import { basename } from "node:path";
import { ansibleIn, SSHD } from "./role_comparison.ts";
import { COMPARISONS } from "./role_comparison_cases.ts";

const prefixes = Deno.env.get("BATUTA_TEST_ANSIBLES")?.split(":").filter(Boolean) ?? [];

Deno.test("roles give the result of other Ansible versions (needs BATUTA_TEST_ANSIBLES and sshd)", {
  ignore: prefixes.length === 0 || !existsSync(SSHD),
}, async (t) => {
  for (const prefix of prefixes) {
    for (const [name, compare] of Object.entries(COMPARISONS)) {
      await t.step(`${basename(prefix)}: ${name}`, () => compare(ansibleIn(prefix)));
    }
  }
});
