// SPDX-License-Identifier: AGPL-3.0-or-later

import { existsSync } from "node:fs";
import { WITH_FULL_TIER } from "../support/full_tier.ts";
import { ansibleOnPath, SSHD } from "./role_comparison.ts";
import { COMPARISONS } from "./role_comparison_cases.ts";
import { NEEDS_ANSIBLE } from "./role_site.ts";

const ignore = NEEDS_ANSIBLE.ignore || !existsSync(SSHD);

/** The tier `ci` has the roles that must not run. */
const REQUIRED = /is refused|run on no other/;

for (const [name, compare] of Object.entries(COMPARISONS)) {
  if (!WITH_FULL_TIER && !REQUIRED.test(name)) continue;
  Deno.test(`${name} (needs ansible-core and sshd)`, { ignore }, () => compare(ansibleOnPath()));
}
