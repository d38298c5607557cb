// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

/** Checks out each release from git, lets it store a cluster in Deno KV, and upgrades that state. */

import { checkOpensWithoutLoss, checkServerStarts } from "../support/stored_state.ts";
import { FIRST_RELEASE, RELEASES, releaseTest } from "./release.ts";
import { recordState } from "./released_lab.ts";

for (const commit of [FIRST_RELEASE, ...Object.values(RELEASES)]) {
  await releaseTest(commit, async (source, t) => {
    const stored = await recordState(commit, source, "kv");
    await t.step("opens without loss", () => checkOpensWithoutLoss(stored));
    await t.step("is upgraded by a server", () => checkServerStarts(stored));
  }, "a Deno KV state");
}
