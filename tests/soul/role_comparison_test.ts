// SPDX-License-Identifier: AGPL-3.0-or-later

import { existsSync } from "node:fs";
import { ansibleOnPath, SSHD } from "./role_comparison.ts";
import { COMPARISONS } from "./role_comparison_cases.ts";
import { NEEDS_ANSIBLE } from "./role_site.ts";

const ignore = NEEDS_ANSIBLE.ignore || !existsSync(SSHD);

for (const [name, compare] of Object.entries(COMPARISONS)) {
  Deno.test(`${name} (needs ansible-core and sshd)`, { ignore }, () => compare(ansibleOnPath()));
}
