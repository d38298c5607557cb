// SPDX-License-Identifier: AGPL-3.0-or-later
// @tier full

// Releases of omnictl take a cluster through its whole life on a server from plain "batuta init".
// BATUTA_TEST_OMNICTL names the executable of a further release.

import { compileGo } from "../support/go_program.ts";
import { hasProgram } from "../support/lab_server.ts";
import { startDefaultSite } from "./default_site.ts";
import { livesWithOmnictl } from "./omnictl_life.ts";

const HAS_ALL = hasProgram("go", "version") && hasProgram("kubectl", "version", "--client") &&
  hasProgram("talosctl", "help");

Deno.test("omnictl creates, scales, upgrades and deletes a cluster (needs go, kubectl, talosctl)", {
  ignore: !HAS_ALL,
}, async () => {
  const programs = [Deno.env.get("BATUTA_TEST_OMNICTL") || []].flat();
  for (const folder of ["omnictl", "omnictl_newer"]) {
    programs.push(await compileGo(new URL(`../support/go/${folder}/`, import.meta.url), folder));
  }
  await using cleanup = new AsyncDisposableStack();
  const site = await startDefaultSite(cleanup);
  // Most of the time passes in the server's default timers, so the clusters live side by side.
  await Promise.all(programs.map((program, at) => livesWithOmnictl(site, program, `life-${at}`)));
});
