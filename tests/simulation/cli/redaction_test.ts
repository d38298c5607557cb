// SPDX-License-Identifier: AGPL-3.0-or-later

import { doesNotMatch, match } from "node:assert/strict";
import { startFixture } from "../world/fixture.ts";

Deno.test("the configuration of a machine is shown without the password of its proxy", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  const patch = 'machine: {env: {https_proxy: "http://me:hush@proxy:3128"}}';
  await fixture.patch("proxy", patch, "--set workers --wait");
  for (const format of ["", "-o json"]) {
    const output = await fixture.ctl(`machine config worker-1 ${format}`);
    match(output, /https_proxy: http:\/\/me:REDACTED@proxy:3128/);
    doesNotMatch(output, /hush/);
  }
});

Deno.test("a plan shows its own harmless change, and no secret of another patch", async () => {
  await using fixture = await startFixture({ controlPlanes: 1, workers: 1, spares: 0 });
  await fixture.patch("by-hand", "machine: {env: {DSN: hush, UPSTREAM: hush}}", "--wait");
  const output = await fixture.ctl(
    "patch create zone --cluster one --file FILE --dry-run",
    "machine: {env: {TZ: Europe/Berlin}}",
  );
  match(output, /DSN: REDACTED\n +\+ +TZ: Europe\/Berlin/);
  doesNotMatch(output, /hush/);
});
