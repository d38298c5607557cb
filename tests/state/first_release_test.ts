// SPDX-License-Identifier: AGPL-3.0-or-later

/**
 * Checks out the first and the latest release from git, creates a cluster with each, and upgrades to
 * this release. The first is also rolled back. Unlike the recorded states, this needs only the
 * repository.
 */

import { match, ok, rejects } from "node:assert/strict";
import { readdirSync } from "node:fs";
import { fileURLToPath } from "node:url";
import { startServerProcess } from "../support/server_process.ts";
import {
  checkOpensWithoutLoss,
  checkServerStarts,
  type StoredState,
} from "../support/stored_state.ts";
import { FIRST_RELEASE, LATEST_RELEASE, programOf, releaseTest, run } from "./release.ts";
import { recordState } from "./released_lab.ts";
import { repetitions } from "../support/full_tier.ts";

async function goForthAndBack(source: string, stored: StoredState): Promise<void> {
  const folder = fileURLToPath(stored.folder);
  const path = `${folder}/state.sqlite`;
  await using server = await startServerProcess({
    stateKey: stored.key.toBase64(),
    store: () => `sqlite: {path: ${path}}`,
  });
  await server.end("SIGTERM");
  const lab = ["lab", "--once", "--no-cluster", "--state", folder, "--api-bind", "127.0.0.1:0"];
  await rejects(
    run(source, ...programOf(source), ...lab),
    /its format is \d+, this program's 1/,
  );
  const backup = readdirSync(folder).find((name) => name.includes(".format-1-revision-"));
  ok(backup !== undefined);
  await Deno.copyFile(`${folder}/${backup}/state.sqlite`, path);
  match(await run(source, ...programOf(source), ...lab), /machines/);
}

for (const release of repetitions([LATEST_RELEASE, FIRST_RELEASE])) {
  await releaseTest(release, async (source, t) => {
    const stored = await recordState(release, source, "sqlite");
    await t.step("opens without loss", () => checkOpensWithoutLoss(stored));
    await t.step("is upgraded by a server", () => checkServerStarts(stored));
    if (release !== FIRST_RELEASE) return;
    await t.step("rolls back only by backup", () => goForthAndBack(source, stored));
  });
}
